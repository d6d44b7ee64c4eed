/*
 * A preloaded library (LD_PRELOAD) that traces the writes and flushes of the files in one folder, for diskModel.ts. A
 * flush does not reach the real disk. It takes DISK_FLUSH_US, and fails with the probability DISK_FAILURE_PERCENT. If
 * DISK_KILLS_ON_FAILURE is 1, the process is killed instead of learning of the failure.
 *
 * Each record of DISK_TRACE is a line `<kind> <file> <number> <length>`, followed by that many bytes.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

/* The first flushes never fail, so that the application can start. */
#define SAFE_FLUSH_COUNT 30

static int trace;
static const char *folder;
static int flushCount;

static long setting(const char *name) { return atol(getenv(name)); }

__attribute__((constructor)) static void start(void) {
  folder = getenv("DISK_FOLDER");
  trace = open(getenv("DISK_TRACE"), O_WRONLY | O_APPEND | O_CREAT, 0600);
  srand48(setting("DISK_SEED"));
}

static const char *nameInFolder(const char *path) {
  size_t length = strlen(folder);
  return strncmp(path, folder, length) == 0 && path[length] == '/' ? path + length + 1 : NULL;
}

static const char *nameOf(int descriptor, char *path) {
  char link[64];
  snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
  ssize_t length = readlink(link, path, PATH_MAX - 1);
  path[length < 0 ? 0 : length] = 0;
  return strstr(path, " (deleted)") ? NULL : nameInFolder(path);
}

/* One system call appends a whole record, so that the records of different threads do not mix. */
static void record(const char *kind, const char *name, long number, const void *data, size_t length) {
  char line[PATH_MAX];
  struct iovec parts[] = {{line, snprintf(line, sizeof line, "%s %s %ld %zu\n", kind, name, number, length)},
                          {(void *)data, length}};
  if (writev(trace, parts, 2) < 0) abort();
}

ssize_t pwrite64(int descriptor, const void *data, size_t length, off64_t offset) {
  char path[PATH_MAX];
  const char *name = nameOf(descriptor, path);
  ssize_t (*real)(int, const void *, size_t, off64_t) = dlsym(RTLD_NEXT, "pwrite64");
  if (name) record("write", name, offset, data, length);
  return real(descriptor, data, length, offset);
}

ssize_t pwrite(int descriptor, const void *data, size_t length, off_t offset) {
  return pwrite64(descriptor, data, length, offset);
}

int ftruncate64(int descriptor, off64_t size) {
  char path[PATH_MAX];
  const char *name = nameOf(descriptor, path);
  int (*real)(int, off64_t) = dlsym(RTLD_NEXT, "ftruncate64");
  if (name) record("truncate", name, size, NULL, 0);
  return real(descriptor, size);
}

int ftruncate(int descriptor, off_t size) { return ftruncate64(descriptor, size); }

int unlink(const char *path) {
  int (*real)(const char *) = dlsym(RTLD_NEXT, "unlink");
  if (nameInFolder(path)) record("delete", nameInFolder(path), 0, NULL, 0);
  return real(path);
}

int fsync(int descriptor) {
  char path[PATH_MAX];
  const char *name = nameOf(descriptor, path);
  if (!name) return 0;
  /* The number identifies the thread, and is 0 for that of the event loop. */
  long thread = syscall(SYS_gettid) - getpid();
  record("flushing", name, thread, NULL, 0);
  if (setting("DISK_FLUSH_US") > 0) usleep(setting("DISK_FLUSH_US"));
  int hasFailed = ++flushCount > SAFE_FLUSH_COUNT && drand48() * 100 < setting("DISK_FAILURE_PERCENT");
  record(hasFailed ? "failed" : "flushed", name, thread, NULL, 0);
  if (!hasFailed) return 0;
  if (setting("DISK_KILLS_ON_FAILURE")) raise(SIGKILL);
  errno = EIO;
  return -1;
}

int fdatasync(int descriptor) { return fsync(descriptor); }
