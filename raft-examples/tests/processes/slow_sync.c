/* Preloaded into a node: each sync takes a second longer while the file SLOW_SYNC_FLAG exists. */
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static void delay(void) {
    if (access(getenv("SLOW_SYNC_FLAG"), F_OK) == 0) sleep(1);
}

int fsync(int fd) {
    delay();
    return syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
    delay();
    return syscall(SYS_fdatasync, fd);
}
