/* Keeps the namespaces of a pod alive until it is asked to end. */

#include <signal.h>
#include <unistd.h>

static void end(int number) {
    (void)number;
    _exit(0);
}

int main(void) {
    /* The kernel then reaps the orphans of containers that share this pid namespace. */
    signal(SIGCHLD, SIG_IGN);
    signal(SIGTERM, end);
    for (;;) pause();
}
