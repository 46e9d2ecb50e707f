/* Preloaded into user-mode Linux 6.1, which keeps 2,696 bytes of FPU state (arch/x86/um/user-offsets.c).
 * The host takes only a whole state (xstateregs_set), and with AMX that is larger. Guests cannot use AMX,
 * so zeros stand for the rest. The host ignores what exceeds its own size. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/uio.h>

static long (*real_ptrace)(int, int, void *, void *);

__attribute__((constructor)) static void find_ptrace(void) { real_ptrace = dlsym(RTLD_NEXT, "ptrace"); }

long ptrace(int request, int pid, void *address, void *data) {
  /* The guest has one processor, and its stacks are too small for this. */
  static char whole[1 << 16];
  if (request != PTRACE_SETREGSET || address != (void *)NT_X86_XSTATE) return real_ptrace(request, pid, address, data);
  const struct iovec *part = data;
  memcpy(whole, part->iov_base, part->iov_len);
  return real_ptrace(request, pid, address, &(struct iovec){whole, sizeof whole});
}
