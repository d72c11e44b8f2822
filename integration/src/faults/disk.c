/* Makes selected file operations of a program fail. Loaded with LD_PRELOAD.
 *
 * DISK_FAULTS is the path of a control file with one line: a number that changes with each fault, the calls, the error
 * (0 kills the process, -1 only lists the call, -3 blocks it), how many calls succeed first, how many fail (-1: all),
 * a pattern for paths, and the number again. Failed calls are listed in a file of the same name with the suffix
 * ".hits".
 *
 * STALLED_THREAD is the name of a thread that never runs. BOOT_ID is a file that replaces the kernel's boot id.
 * CONDITIONS is a file with the struct of that name. */
#define _GNU_SOURCE
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <ucontext.h>
#include <unistd.h>

#define SIZE 4096
#define KILL 0
#define LIST (-1)
#define PASS (-2)
#define HANG (-3)

static const volatile char *control;
static char hits[SIZE];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
    unsigned long number;
    char calls[256];
    int error;
    long skip;
    long times;
    char paths[1024];
} fault;

static void trap_renames(void);

/* Zero turns each of these off. */
static const volatile struct { long long flush_bytes_s, clock_offset_s, delay_seed, held_flush; } *conditions;

static void *map(const char *path) {
    int fd = path ? (int)syscall(SYS_openat, AT_FDCWD, path, O_RDONLY | O_CLOEXEC, 0) : -1;
    if (fd < 0) return NULL;
    void *mapped = mmap(NULL, SIZE, PROT_READ, MAP_SHARED, fd, 0);
    syscall(SYS_close, fd);
    return mapped == MAP_FAILED ? NULL : mapped;
}

__attribute__((constructor)) static void begin(void) {
    const char *path = getenv("DISK_FAULTS");
    void *mapped = map(path);
    conditions = map(getenv("CONDITIONS"));
    if (!mapped) return;
    snprintf(hits, sizeof hits, "%s.hits", path);
    control = mapped;
    trap_renames();
}

/* A Rust thread names itself before it runs its function, so it holds no lock here. */
int pthread_setname_np(pthread_t thread, const char *name) {
    const char *stalled = getenv("STALLED_THREAD");
    int (*real)(pthread_t, const char *) = dlsym(RTLD_NEXT, "pthread_setname_np");
    if (stalled && strcmp(stalled, name) == 0)
        for (;;) pause();
    return real(thread, name);
}

/* Reads the control file. It may be written at the same time, so the number must be the same at both ends. */
static void read_fault(void) {
    char text[SIZE + 1] = {0};
    for (size_t at = 0; at < SIZE && control[at]; at++) text[at] = control[at];
    unsigned long first = 0, last = 0;
    char calls[256] = "", paths[1024] = "";
    int error = 0;
    long skip = 0, times = 0;
    int found = sscanf(text, "%lu %255s %d %ld %ld %1023s %lu", &first, calls, &error, &skip, &times, paths, &last);
    if (found != 7 || first != last || first == fault.number) return;
    fault.number = first;
    strcpy(fault.calls, calls);
    strcpy(fault.paths, paths);
    fault.error = error;
    fault.skip = skip;
    fault.times = times;
}

static int is_listed(const char *call) {
    size_t length = strlen(call);
    for (const char *at = fault.calls; (at = strstr(at, call)); at += length)
        if ((at == fault.calls || at[-1] == ',') && (at[length] == 0 || at[length] == ',')) return 1;
    return 0;
}

/* Resolves a path relative to a descriptor, as openat does. Without a path, it is that of the descriptor. */
static void resolve(int fd, const char *path, char *resolved) {
    long length = 0;
    if (!path || (path[0] != '/' && fd != AT_FDCWD)) {
        char link[64];
        snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
        length = syscall(SYS_readlinkat, AT_FDCWD, link, resolved, SIZE - 2);
        if (length < 0) length = 0;
        if (path && path[0]) resolved[length++] = '/';
    }
    snprintf(resolved + length, SIZE - (size_t)length, "%s", path ? path : "");
}

/* Counts a call. Returns PASS, KILL or the error with which it is to fail. */
static int verdict(const char *call, int fd, const char *path) {
    if (!control) return PASS;
    int before = errno, error = PASS;
    pthread_mutex_lock(&lock);
    read_fault();
    if (fault.times != 0 && is_listed(call)) {
        char resolved[SIZE];
        resolve(fd, path, resolved);
        if (fnmatch(fault.paths, resolved, 0) == 0) {
            if (fault.skip > 0) {
                fault.skip--;
            } else {
                if (fault.times > 0) fault.times--;
                if (fault.error != LIST) error = fault.error;
                char line[SIZE + 64];
                int length = snprintf(line, sizeof line, "%s %s\n", call, resolved);
                int log = (int)syscall(SYS_openat, AT_FDCWD, hits, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
                syscall(SYS_write, log, line, (size_t)length);
                syscall(SYS_close, log);
            }
        }
    }
    for (unsigned long number = fault.number; error == HANG && fault.number == number; read_fault()) {
        pthread_mutex_unlock(&lock);
        usleep(10000);
        pthread_mutex_lock(&lock);
    }
    pthread_mutex_unlock(&lock);
    errno = before;
    return error == HANG ? PASS : error;
}

/* Carries out a verdict. Returns 1 and sets errno if the call fails. */
static int apply(int error) {
    if (error == PASS) return 0;
    if (error == KILL) kill(getpid(), SIGKILL);
    errno = error;
    return 1;
}

/* Stops this thread for up to 20 ms in one of `odds` calls, as if it were preempted. That widens races between threads. */
static void delay(unsigned odds) {
    static unsigned long long calls;
    if (!conditions || !conditions->delay_seed) return;
    unsigned long long mixed = __atomic_add_fetch(&calls, 1, __ATOMIC_RELAXED) + (unsigned long long)conditions->delay_seed;
    for (int round = 0; round < 2; round++) mixed = (mixed ^ mixed >> 31) * 0x9e3779b97f4a7c15;
    int before = errno;
    if ((mixed >> 32) % odds == 0) usleep(20000 >> (mixed >> 61));
    errno = before;
}

static int fails(const char *call, int fd, const char *path) {
    delay(20);
    return apply(verdict(call, fd, path));
}

#define REAL(name) \
    static __typeof__(name) *real; \
    if (!real) real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

/* Wrappers of functions that take a path relative to a descriptor, a path, and a descriptor. */
#define AT(result, name, call, fd, path, parameters, arguments) \
    result name parameters { REAL(name); return fails(call, fd, path) ? -1 : real arguments; }
#define ON_PATH(name, call, path, parameters, arguments) AT(int, name, call, AT_FDCWD, path, parameters, arguments)
#define ON_FILE(result, name, call, parameters, arguments) AT(result, name, call, fd, NULL, parameters, arguments)

#define OPENS(name, fd, parameters, arguments) \
    int name parameters { \
        REAL(name); \
        va_list list; \
        va_start(list, flags); \
        mode_t mode = (flags & (O_CREAT | O_TMPFILE)) ? va_arg(list, mode_t) : 0; \
        va_end(list); \
        if (path && !strcmp(path, "/proc/sys/kernel/random/boot_id") && getenv("BOOT_ID")) path = getenv("BOOT_ID"); \
        return fails(flags & O_CREAT ? "create" : "open", fd, path) ? -1 : real arguments; \
    }
OPENS(open, AT_FDCWD, (const char *path, int flags, ...), (path, flags, mode))
OPENS(open64, AT_FDCWD, (const char *path, int flags, ...), (path, flags, mode))
OPENS(openat, fd, (int fd, const char *path, int flags, ...), (fd, path, flags, mode))
OPENS(openat64, fd, (int fd, const char *path, int flags, ...), (fd, path, flags, mode))

/* Tasks read the clock at nearly every step. */
int clock_gettime(clockid_t clock, struct timespec *now) {
    REAL(clock_gettime);
    delay(300);
    int result = real(clock, now);
    if (result == 0 && clock == CLOCK_REALTIME && conditions) now->tv_sec += conditions->clock_offset_s;
    return result;
}

/* Sleeps in steps, so that a write ends soon after the limit is lifted. */
static void throttle(int fd, size_t size) {
    char path[SIZE];
    if (!conditions || !(conditions->flush_bytes_s || conditions->held_flush) || size < SIZE) return;
    resolve(fd, NULL, path);
    if (fnmatch("*.blob", path, 0) != 0) return;
    static char has_held;
    if (conditions->held_flush && !__atomic_test_and_set(&has_held, __ATOMIC_RELAXED))
        while (conditions->held_flush) usleep(1000);
    /* Concurrent flushes share the rate. */
    static pthread_mutex_t disk = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&disk);
    for (long long left = (long long)size, rate; left > 0 && (rate = conditions->flush_bytes_s); left -= rate)
        usleep((useconds_t)((left < rate ? left : rate) * 1000000 / rate));
    pthread_mutex_unlock(&disk);
}

/* The call "tear" is a write that fails after half of its bytes, in whole pages where direct I/O may need them. */
#define WRITES(name, parameters, arguments) \
    ssize_t name parameters { \
        REAL(name); \
        throttle(fd, size);                   \
        int torn = verdict("tear", fd, NULL); \
        if (torn == PASS) return fails("write", fd, NULL) ? -1 : real arguments; \
        size = size / 2 < SIZE ? size / 2 : size / 2 / SIZE * SIZE; \
        real arguments; \
        return -apply(torn); \
    }
WRITES(write, (int fd, const void *bytes, size_t size), (fd, bytes, size))
WRITES(pwrite, (int fd, const void *bytes, size_t size, off_t at), (fd, bytes, size, at))
WRITES(pwrite64, (int fd, const void *bytes, size_t size, off64_t at), (fd, bytes, size, at))

ON_FILE(ssize_t, writev, "write", (int fd, const struct iovec *parts, int count), (fd, parts, count))
ON_FILE(ssize_t, copy_file_range, "write", (int from, off64_t *at, int fd, off64_t *to, size_t size, unsigned flags),
        (from, at, fd, to, size, flags))
ON_FILE(ssize_t, read, "read", (int fd, void *bytes, size_t size), (fd, bytes, size))
ON_FILE(ssize_t, pread, "read", (int fd, void *bytes, size_t size, off_t at), (fd, bytes, size, at))
ON_FILE(ssize_t, pread64, "read", (int fd, void *bytes, size_t size, off64_t at), (fd, bytes, size, at))
ON_FILE(int, fsync, "sync", (int fd), (fd))
ON_FILE(int, fdatasync, "sync", (int fd), (fd))
ON_FILE(int, sync_file_range, "range", (int fd, off64_t at, off64_t size, unsigned flags), (fd, at, size, flags))
ON_FILE(int, fallocate, "allocate", (int fd, int mode, off_t at, off_t size), (fd, mode, at, size))
ON_FILE(int, fallocate64, "allocate", (int fd, int mode, off64_t at, off64_t size), (fd, mode, at, size))
ON_FILE(int, ftruncate, "truncate", (int fd, off_t size), (fd, size))
ON_FILE(int, ftruncate64, "truncate", (int fd, off64_t size), (fd, size))
ON_PATH(truncate, "truncate", path, (const char *path, off_t size), (path, size))
ON_PATH(rename, "rename", to, (const char *from, const char *to), (from, to))
ON_PATH(link, "link", to, (const char *from, const char *to), (from, to))
ON_PATH(unlink, "unlink", path, (const char *path), (path))
ON_PATH(rmdir, "unlink", path, (const char *path), (path))
ON_PATH(mkdir, "mkdir", path, (const char *path, mode_t mode), (path, mode))
ON_PATH(access, "stat", path, (const char *path, int mode), (path, mode))
ON_PATH(stat, "stat", path, (const char *path, struct stat *found), (path, found))
ON_PATH(stat64, "stat", path, (const char *path, struct stat64 *found), (path, found))
AT(int, linkat, "link", fd, to, (int base, const char *from, int fd, const char *to, int flags), (base, from, fd, to, flags))
AT(int, unlinkat, "unlink", fd, path, (int fd, const char *path, int flags), (fd, path, flags))
AT(int, statx, "stat", fd, path, (int fd, const char *path, int flags, unsigned mask, struct statx *found),
   (fd, path, flags, mask, found))

DIR *opendir(const char *path) {
    REAL(opendir);
    return fails("list", AT_FDCWD, path) ? NULL : real(path);
}

/* RocksDB reads its WAL and MANIFEST with this. A short read without the end-of-file mark is an error. */
#undef fread_unlocked
size_t fread_unlocked(void *bytes, size_t size, size_t count, FILE *file) {
    REAL(fread_unlocked);
    return fails("read", fileno(file), NULL) ? 0 : real(bytes, size, count, file);
}

/* Network file systems report failed writes here. The descriptor is closed all the same. */
int close(int fd) {
    REAL(close);
    int before = errno, is_written = control && (syscall(SYS_fcntl, fd, F_GETFL) & O_ACCMODE) != O_RDONLY;
    errno = before;
    int error = is_written ? verdict("close", fd, NULL) : PASS, result = real(fd);
    return apply(error) ? -1 : result;
}

/* The crate tempfile renames by system calls, without the C library. A seccomp filter turns these into a signal. */
#ifdef __x86_64__
/* In the unused sixth argument of a call that the filter lets through. */
#define CHECKED 0x6b6c616d

static void on_rename(int signal, siginfo_t *info, void *context) {
    (void)signal;
    greg_t *r = ((ucontext_t *)context)->uc_mcontext.gregs;
    int before = errno;
    long result = -1;
    if (!fails("rename", (int)r[REG_RDX], (const char *)r[REG_R10]))
        result = syscall(info->si_syscall, r[REG_RDI], r[REG_RSI], r[REG_RDX], r[REG_R10], r[REG_R8], (long)CHECKED);
    r[REG_RAX] = result < 0 ? -errno : result;
    errno = before;
}

static void trap_renames(void) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat, 1, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat2, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[5])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CHECKED, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_TRAP),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    struct sigaction action = {.sa_sigaction = on_rename, .sa_flags = SA_SIGINFO};
    sigaction(SIGSYS, &action, NULL);
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0) prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter);
}
#else
static void trap_renames(void) {}
#endif
