/* ticker FILE SECONDS: rewrites and syncs 2 MiB again and again, while a timer sends it a hundred harmless signals a
 * second, as a profiler does. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static char data[2 << 20];

static void ignore(int number) { (void)number; }

int main(int count, char **words) {
  if (count != 3) return 2;
  struct timeval period = {.tv_usec = 10000};
  sigaction(SIGALRM, &(struct sigaction){.sa_handler = ignore, .sa_flags = SA_RESTART}, NULL);
  setitimer(ITIMER_REAL, &(struct itimerval){period, period}, NULL);
  int file = open(words[1], O_CREAT | O_WRONLY, 0600), rounds = 0;
  for (time_t end = time(NULL) + atoi(words[2]); time(NULL) < end; rounds++) {
    memset(data, rounds, sizeof data);
    if (pwrite(file, data, sizeof data, 0) != sizeof data || fsync(file)) {
      perror(words[1]);
      return 1;
    }
  }
  printf("%d rounds\n", rounds);
}
