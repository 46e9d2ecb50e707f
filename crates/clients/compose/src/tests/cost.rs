//! What large and expanding files cost, counted in allocated bytes.

use super::*;

/// `line` so many times, with `%` for its number and `^` for the next.
fn lines(count: usize, line: &str) -> String {
    let numbered = |n: usize| {
        line.replace('%', &format!("{n:04}"))
            .replace('^', &format!("{:04}", n + 1))
    };
    (0..count).map(numbered).collect()
}

/// All that an apply computes when the project runs already. `other` is the file `other`.
fn apply(text: &str, other: &str, most_bytes: Option<usize>) -> Result<(), Remark> {
    let others = [("other", other)];
    let files = Files(&others);
    let choices = Choices {
        most_bytes,
        ..Choices::default()
    };
    let (model, mut warnings) = files.load(&[("c.yaml", text)], &choices)?;
    let mut made = render(&files, &model, &one_node(), &mut warnings)?;
    let running = all(&made, "Deployment");
    made.succeed(&running)?;
    made.resume(&running, &[], crate::internal::Rerun::Usual);
    made.fit_among(&model, &running, false).map(drop)
}

#[test]
fn four_times_the_lines_cost_about_four_times_as_much() {
    for (head, line) in [
        ("", "  s%: {image: i}\n"),
        (
            "",
            "  s%: {image: i, depends_on: {s^: {required: false}}}\n",
        ),
        ("", "  s%: {image: i, x-pontoon: {host: h%.test}}\n"),
        (
            "",
            "  s%: {image: i, ports: ['2%:1'], volumes: ['./d%:/d']}\n",
        ),
        ("", "  s%: {extends: {file: other, service: s%}}\n"),
        ("  a:\n    image: i\n    volumes:\n", "    - /d%:/d%\n"),
        ("  a: {image: i}\n", "---\nservices: {a: {cap_add: [C%]}}\n"),
    ] {
        let [small, large] = [50, 200].map(|count| {
            let text = format!("services:\n{head}{}", lines(count, line));
            let other = format!("services:\n{}", lines(count, "  s%: {image: i}\n"));
            allocation_counter::measure(|| apply(&text, &other, None).unwrap()).bytes_total
        });
        assert!(large < 5 * small, "{line}: {small}, then {large} bytes");
    }
}

#[test]
fn what_expands_is_refused_before_it_takes_the_memory() {
    const MOST_BYTES: usize = 2 << 20;
    let (long, many) = ("a".repeat(100_000), lines(1000, "a%,"));
    let variables = lines(2000, "A%=1\n");
    for (head, keys) in [
        (String::new(), "ports: [1-1000]"),
        (String::new(), "env_file: other"),
        (String::new(), "volumes_from: [s^], volumes: [/a%, /b%]"),
        (format!("x-a: &a '1-1000/{long}'"), "ports: [*a]"),
        (format!("x-a: &a {}", "a ".repeat(2000)), "command: *a"),
        (format!("x-a: &a {{tmpfs: [{many}]}}"), "<<: *a"),
        (format!("x-a: &a [{many}]"), "depends_on: *a"),
        (format!("x-a: &a [{many}]"), "networks: *a"),
        (
            format!("name: {long}"),
            "environment: [COMPOSE_PROJECT_NAME]",
        ),
        (format!("name: {long}"), "user: $COMPOSE_PROJECT_NAME"),
        (
            format!("configs: {{c: {{content: {long}}}}}"),
            "configs: [c]",
        ),
        ("volumes: {v: }".to_owned(), "volumes: ['v:/v']"),
    ] {
        let services = lines(200, &format!("  s%: {{image: i, {keys}}}\n"));
        let text = format!("{head}\nservices:\n{services}  s0200: {{image: i}}");
        let heap = allocation_counter::measure(|| {
            let refusal = apply(&text, &variables, Some(MOST_BYTES)).unwrap_err();
            assert!(refusal.message.contains("to more than 2 MiB"), "{refusal}");
        });
        assert!(heap.bytes_max < 4 * MOST_BYTES as u64, "{keys}: {heap:?}");
    }
}

#[test]
fn a_small_file_has_a_small_budget_that_fits_a_full_range() {
    apply(
        "services: {a: {image: i, ports: ['2000-3023:2000-3023']}}",
        "",
        None,
    )
    .unwrap();
    let text = format!("services:\n{}", lines(400, "  s%: {ports: [1-1000]}\n"));
    let heap = allocation_counter::measure(|| assert!(apply(&text, "", None).is_err()));
    assert!(heap.bytes_max < 48 << 20, "{heap:?}");
}
