/* observe FILE [calls] [FIFO]: writes what this process sees to FILE, as lines of `subject: value`.
 * With `calls` it tries every system call. With FIFO it then writes a line there, and stays. */

#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/personality.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <termios.h>
#include <unistd.h>

/* Above the highest number that Linux has given. */
#define CALLS 480
#define COUNT(array) (sizeof(array) / sizeof(*(array)))

static FILE *out;

/* Each line of a file, after a prefix. */
static void lines(const char *prefix, const char *path) {
    char line[8192];
    FILE *file = fopen(path, "r");
    while (file && fgets(line, sizeof line, file))
        fprintf(out, "%s %s%s", prefix, line, strchr(line, '\n') ? "" : "\n");
    if (file) fclose(file);
}

static void contents(const char *path) {
    char prefix[256];
    snprintf(prefix, sizeof prefix, "contents %s:", path);
    lines(prefix, path);
}

static void describe(const char *subject, const char *path) {
    struct stat it;
    char target[256] = "";
    if (lstat(path, &it) != 0) return;
    if (S_ISLNK(it.st_mode) && readlink(path, target, sizeof target - 1) < 0) return;
    fprintf(out, "%s %s: %o %u:%u device %u,%u %s\n", subject, path, it.st_mode, it.st_uid,
            it.st_gid, major(it.st_rdev), minor(it.st_rdev), target);
}

static void list(const char *directory) {
    DIR *entries = opendir(directory);
    for (struct dirent *entry; entries && (entry = readdir(entries));) {
        char path[512];
        snprintf(path, sizeof path, "%s/%s", directory[1] ? directory : "", entry->d_name);
        if (entry->d_name[0] != '.') describe("file", path);
    }
    if (entries) closedir(entries);
}

static void streams(void) {
    for (int number = 0; number < 64; number++) {
        struct stat it;
        struct winsize size;
        struct termios modes;
        if (number == fileno(out) || fstat(number, &it) != 0) continue;
        fprintf(out, "descriptor %d: %o %u:%u flags %o\n", number, it.st_mode, it.st_uid, it.st_gid,
                fcntl(number, F_GETFL) & (O_ACCMODE | O_NONBLOCK));
        if (tcgetattr(number, &modes) != 0 || ioctl(number, TIOCGWINSZ, &size) != 0) continue;
        fprintf(out, "terminal %d: %ux%u modes %o %o %o foreground %d\n", number, size.ws_col,
                size.ws_row, modes.c_iflag, modes.c_oflag, modes.c_lflag,
                tcgetpgrp(number) == getpgrp());
    }
}

static void process(void) {
    char text[4096] = "";
    lines("status", "/proc/self/status");
    for (int kind = 0; kind < RLIM_NLIMITS; kind++) {
        struct rlimit limit;
        getrlimit(kind, &limit);
        fprintf(out, "rlimit %d: %ld %ld\n", kind, (long)limit.rlim_cur, (long)limit.rlim_max);
    }
    for (char **variable = environ; *variable; variable++)
        fprintf(out, "variable %.*s: %s\n", (int)strcspn(*variable, "="), *variable, *variable);
    fprintf(out, "directory: %s\n", getcwd(text, sizeof text) ? text : strerror(errno));
    gethostname(text, sizeof text);
    fprintf(out, "host name: %s\n", text);
    fprintf(out, "process 1: %d\n", getpid() == 1);
    fprintf(out, "leads a session: %d\n", getsid(0) == getpid());
    fprintf(out, "priority: %d\n", getpriority(PRIO_PROCESS, 0));
    fprintf(out, "personality: %x\n", personality(0xffffffff));
}

/* These calls have no argument that could be wrong, and would wait, fork or end the process. */
static int is_left_out(long call) {
    static const long left_out[] = {
        SYS_exit, SYS_exit_group, SYS_rt_sigreturn, SYS_sync, SYS_vhangup,
#ifdef SYS_fork
        SYS_fork, SYS_vfork,      SYS_pause,
#endif
    };
    for (size_t index = 0; index < COUNT(left_out); index++)
        if (left_out[index] == call) return 1;
    return 0;
}

/* -1 is no valid descriptor, address, length or set of flags. Each call has a process of its own. */
static void calls(void) {
    for (long call = 0; call < CALLS; call++) {
        int status = 0;
        if (is_left_out(call)) continue;
        pid_t child = fork();
        if (child == 0) _exit(syscall(call, -1L, -1L, -1L, -1L, -1L, -1L) == -1 ? errno : 0);
        if (child < 0 || waitpid(child, &status, 0) != child) exit(1);
        if (WIFSIGNALED(status)) fprintf(out, "call %ld: signal %d\n", call, WTERMSIG(status));
        else fprintf(out, "call %ld: %s\n", call, strerror(WEXITSTATUS(status)));
    }
}

int main(int count, char **words) {
    static const char *directories[] = {
        "/", "/dev", "/dev/net", "/etc", "/srv", "/srv/data", "/sys/firmware", "/sys/fs/cgroup",
    };
    static const char *files[] = {
        "/etc/hosts", "/etc/hostname", "/etc/resolv.conf", "/proc/self/oom_score_adj",
        "/proc/self/attr/apparmor/current", "/proc/self/uid_map", "/proc/sys/kernel/shm_rmid_forced",
        "/proc/sys/net/ipv4/ip_unprivileged_port_start", "/sys/fs/cgroup/memory.max",
        "/sys/fs/cgroup/memory.swap.max", "/sys/fs/cgroup/cpu.max", "/sys/fs/cgroup/cpu.weight",
        "/sys/fs/cgroup/pids.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes",
        "/sys/fs/cgroup/memory/memory.memsw.limit_in_bytes", "/sys/fs/cgroup/cpu/cpu.cfs_quota_us",
        "/sys/fs/cgroup/cpu/cpu.shares", "/sys/fs/cgroup/pids/pids.max",
        "/sys/fs/cgroup/cpuset/cpuset.cpus", "/sys/fs/cgroup/devices/devices.list",
    };
    if (count < 2 || !(out = fopen(words[1], "w"))) return 1;
    streams();
    process();
    lines("mount:", "/proc/self/mountinfo");
    lines("group:", "/proc/self/cgroup");
    describe("file", "/");
    for (size_t index = 0; index < COUNT(directories); index++) list(directories[index]);
    for (size_t index = 0; index < COUNT(files); index++) contents(files[index]);
    if (count > 2 && strcmp(words[2], "calls") == 0) calls();
    if (fclose(out) != 0) return 1;
    if (count == 2 || strcmp(words[count - 1], "calls") == 0) return 0;
    if (write(open(words[count - 1], O_WRONLY), "\n", 1) != 1) return 1;
    for (;;) pause();
}
