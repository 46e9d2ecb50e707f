# The AppArmor profile of containers whose pod names none. It permits what the other guards of a
# container permit, except mounts, settings of the whole node, and access to other processes.
profile pontoon-default flags=(attach_disconnected,mediate_deleted) {
  capability,
  file,
  network,
  unix,
  umount,

  signal (receive),
  # Since Linux 6.17, the program of an exec has a stacked label (containerd's issue 12886).
  signal (send) peer=pontoon-default,
  signal (send) peer=pontoon-default//&unconfined,
  ptrace (readby, tracedby),
  ptrace (read, trace) peer=pontoon-default,
  ptrace (read, trace) peer=pontoon-default//&unconfined,

  deny mount,

  # The kernel's ciphers (CVE-2026-31431). seccomp cannot see the family behind socketcall(2).
  deny network alg,

  # Of /proc, the directories of processes and /proc/sys/kernel/shm* can be written.
  deny /proc/* w,
  deny /proc/[^0-9s]*/** w,
  deny /proc/s[^y]*/** w,
  deny /proc/sys/[^k]** w,
  deny /proc/sys/kernel/{?,??,[^s]??**,s[^h]?**,sh[^m]**} w,
  deny /proc/{kcore,sysrq-trigger} rwklx,

  # Of /sys, control groups can be written.
  deny /sys/[^f]*/** wklx,
  deny /sys/f[^s]*/** wklx,
  deny /sys/fs/[^c]*/** wklx,
  deny /sys/fs/c[^g]*/** wklx,
  deny /sys/{firmware,kernel/security,devices/virtual/powercap}/** rwklx,
}
