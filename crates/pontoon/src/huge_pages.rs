//! Transparent huge pages. A small process touches little of each, and an idle server holds a third
//! more with them. A large one has fewer TLB misses with them. So it gets them only for memory that it
//! already uses.

use nix::libc;
use std::ops::Range;
use std::time::Duration;

/// The resident memory from which on a process is large.
const LARGE_KILOBYTES: usize = 256 << 10;

/// The allocator reserves its heap in pieces of 1 GiB. Stacks and the C library's heaps are smaller.
const HEAP_BYTES: usize = 512 << 20;

/// How often the heap is looked at.
const PERIOD: Duration = Duration::from_secs(2);

/// The sizes on x86-64, and on most arm64 machines. With larger pages, no range counts as used.
const PAGE_BYTES: usize = 4 << 10;
const HUGE_PAGE_BYTES: usize = 2 << 20;

/// The pages of a range that may be unused when it becomes a huge page: one in 64.
const UNUSED_PAGES: usize = 8;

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
    while !read("/sys/kernel/mm/transparent_hugepage/enabled").contains("[never]") {
        let pass = move || {
            allow(true);
            heaps(&read("/proc/self/maps"))
                .flat_map(used_ranges)
                .for_each(collapse);
            allow(false);
        };
        // It fails only when the runtime shuts down.
        let _ = tokio::task::spawn_blocking(pass).await;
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

/// The start of each aligned range of a huge page's size that is nearly all resident.
#[allow(unsafe_code)]
fn used_ranges(heap: Range<usize>) -> impl Iterator<Item = usize> {
    let numbers = heap.start.div_ceil(HUGE_PAGE_BYTES)..heap.end / HUGE_PAGE_BYTES;
    numbers.map(|it| it * HUGE_PAGE_BYTES).filter(|start| {
        let mut pages = [0_u8; HUGE_PAGE_BYTES / PAGE_BYTES];
        let start = std::ptr::without_provenance_mut(*start);
        // SAFETY: the kernel writes one byte for each page, and Linux has no smaller pages.
        let result = unsafe { libc::mincore(start, HUGE_PAGE_BYTES, pages.as_mut_ptr()) };
        result == 0 && pages.iter().filter(|it| **it & 1 == 0).count() <= UNUSED_PAGES
    })
}

/// It needs Linux 6.1, and does nothing to a huge page.
#[allow(unsafe_code)]
fn collapse(start: usize) {
    let start = std::ptr::without_provenance_mut(start);
    // SAFETY: this advice changes neither content nor protection, whatever is mapped there by now.
    if unsafe { libc::madvise(start, HUGE_PAGE_BYTES, libc::MADV_COLLAPSE) } != 0 {
        tracing::trace!(error = %std::io::Error::last_os_error(), "the heap gets no huge page");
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
