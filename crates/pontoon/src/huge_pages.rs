//! Transparent huge pages. A small process touches little of each, and an idle server holds a third
//! more with them. A large one has fewer page faults and TLB misses with them.

use nix::libc;
use std::ops::Range;
use std::time::Duration;

/// The resident memory from which on a process is large.
const LARGE_KILOBYTES: usize = 256 << 10;

/// The allocator reserves its heap in pieces of 1 GiB. Stacks and the C library's heaps are smaller.
const HEAP_BYTES: usize = 512 << 20;

/// How often the size is read. The heap grows by less than one piece in this time.
const PERIOD: Duration = Duration::from_secs(2);

/// Whether this process, and those that it starts, may get them.
pub(crate) fn allow(allowed: bool) {
    if let Err(error) = nix::sys::prctl::set_thp_disable(!allowed) {
        tracing::debug!(%error, "huge pages stay as they are");
    }
}

/// Asks for them once the process is large. The machine's setting `never` still holds.
pub(crate) async fn use_when_large() {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    while !is_large(&read("/proc/self/status")) {
        tokio::time::sleep(PERIOD).await;
    }
    allow(true);
    loop {
        heaps(&read("/proc/self/maps")).for_each(advise);
        tokio::time::sleep(PERIOD).await;
    }
}

fn is_large(status: &str) -> bool {
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    line.and_then(|it| it.split_whitespace().next()?.parse().ok()) >= Some(LARGE_KILOBYTES)
}

/// The large mappings without a file, as proc_pid_maps(5) lists them.
fn heaps(maps: &str) -> impl Iterator<Item = Range<usize>> {
    let anonymous = maps.lines().filter_map(|line| {
        let [range, "rw-p", _, _, "0", ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let (start, end) = range.split_once('-')?;
        Some(usize::from_str_radix(start, 16).ok()?..usize::from_str_radix(end, 16).ok()?)
    });
    anonymous.filter(|range| range.len() >= HEAP_BYTES)
}

#[allow(unsafe_code)]
fn advise(heap: Range<usize>) {
    let start = std::ptr::without_provenance_mut(heap.start);
    // SAFETY: this advice changes neither content nor protection, whatever is mapped there by now.
    if unsafe { libc::madvise(start, heap.len(), libc::MADV_HUGEPAGE) } != 0 {
        tracing::trace!(error = %std::io::Error::last_os_error(), "the heap gets no huge pages");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_heap_of_a_large_process_is_chosen() {
        let statuses = [
            "",
            "VmRSS:\t 900000 kB\nRssAnon:\t   60000 kB",
            "RssAnon:\t  300000 kB",
        ];
        assert_eq!(statuses.map(is_large), [false, false, true]);
        let maps = "40000000-80000000 rw-p 00000000 00:00 0 \n\
                    80000000-c0000000 rw-p 00000000 00:00 0   [anon:mimalloc]\n\
                    c0000000-c0800000 rw-p 00000000 00:00 0\n\
                    100000000-140000000 rw-p 00000000 fe:00 71   /a/file";
        assert_eq!(
            Vec::from_iter(heaps(maps)),
            [1 << 30..2 << 30, 2 << 30..3 << 30]
        );
    }
}
