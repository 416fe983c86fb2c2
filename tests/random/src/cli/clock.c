// clock FILE PROGRAM [ARGUMENT]...
//
// Runs a program with another wall clock. FILE holds two numbers of seconds, and may be replaced while the program runs.
// The first is added to the time that the program reads, and the second to the time of each file that it renames or
// links. The monotonic clock is left alone. SIGTERM is passed on, and SIGUSR1 is passed on as SIGKILL.
//
// If GATE_PATTERN is set, the program stops before it first opens a path that matches it. The file GATE_FILE is then
// created, and the program goes on when that is deleted.
//
// libfaketime cannot do this, because our binaries are linked statically and so ignore LD_PRELOAD. Instead, the program
// is not told about the vDSO, which makes it ask the kernel for the time, and seccomp hands these calls to us.

#define _GNU_SOURCE
#include <elf.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <linux/securebits.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#ifndef SYS_rename
#define SYS_rename SYS_renameat
#endif

enum clock { PROGRAM, FILES };

static void require(int holds, const char *what) {
    if (!holds) {
        perror(what);
        exit(125);
    }
}

static struct timespec now(const char *path, enum clock clock) {
    long offsets[2];
    FILE *file = fopen(path, "r");
    require(file && fscanf(file, "%ld %ld", &offsets[PROGRAM], &offsets[FILES]) == 2, path);
    fclose(file);
    // The filter applies to us too, and lets this call pass.
    struct timeval real;
    gettimeofday(&real, nullptr);
    return (struct timespec){real.tv_sec + offsets[clock], real.tv_usec * 1000};
}

static int intercept(void) {
    // Rust opens every file with O_CLOEXEC. We open none so, because we cannot answer our own calls.
    unsigned gated_flags = getenv("GATE_PATTERN") ? O_CLOEXEC : 0;
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat, 0, 2),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[2])),
        BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, gated_flags, 7, 8),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_rename, 6, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat, 5, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_renameat2, 4, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_linkat, 3, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clock_gettime, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[0])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CLOCK_REALTIME, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    require(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "prctl");
    int calls = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER, &program);
    require(calls >= 0, "seccomp");
    return calls;
}

// A new process's stack holds argc, the arguments, the environment and then the auxiliary vector.
static void hide_vdso(pid_t child) {
    char path[64], stat[2048] = {0};
    snprintf(path, sizeof path, "/proc/%d/stat", child);
    int file = open(path, O_RDONLY);
    require(file >= 0 && read(file, stat, sizeof stat - 1) > 0, path);
    close(file);
    // Field 28 is the start of the stack, and field 2 ends with the last parenthesis.
    char *field = strrchr(stat, ')');
    for (int number = 2; field && number < 28; number++) field = strchr(field + 1, ' ');
    require(field != nullptr, path);
    long *word = (long *)strtoul(field, nullptr, 10);
    word += ptrace(PTRACE_PEEKDATA, child, word, nullptr) + 2;
    while (ptrace(PTRACE_PEEKDATA, child, word++, nullptr) != 0) {}
    for (long type; (type = ptrace(PTRACE_PEEKDATA, child, word, nullptr)) != AT_NULL; word += 2) {
        if (type == AT_SYSINFO_EHDR) require(ptrace(PTRACE_POKEDATA, child, word, AT_IGNORE) == 0, "ptrace");
    }
}

// Meanwhile no call is answered, so the program's other threads stop at their next file.
static void wait_at_gate(const char *path) {
    static bool has_passed;
    const char *pattern = getenv("GATE_PATTERN"), *gate = getenv("GATE_FILE");
    if (has_passed || !pattern || !gate || fnmatch(pattern, path, 0) != 0) return;
    has_passed = true;
    int file = open(gate, O_WRONLY | O_CREAT, 0600);
    require(file >= 0, gate);
    close(file);
    while (access(gate, F_OK) == 0) usleep(10'000);
}

// The caller may have ended at any point, so errors are ignored.
static void answer(int calls, const char *offsets) {
    struct seccomp_notif call = {0};
    if (ioctl(calls, SECCOMP_IOCTL_NOTIF_RECV, &call) != 0) return;
    struct seccomp_notif_resp response = {.id = call.id};
    if (call.data.nr == SYS_clock_gettime) {
        struct timespec time = now(offsets, PROGRAM);
        struct iovec from = {&time, sizeof time}, to = {(void *)call.data.args[1], sizeof time};
        process_vm_writev(call.pid, &from, 1, &to, 1, 0);
    } else {
        char path[4096] = {0};
        int has_directory = call.data.nr != SYS_rename || SYS_rename == SYS_renameat;
        struct iovec to = {path, sizeof path - 1}, from = {(void *)call.data.args[has_directory], sizeof path - 1};
        process_vm_readv(call.pid, &to, 1, &from, 1, 0);
        struct timespec time = now(offsets, FILES), times[] = {time, time};
        if (call.data.nr == SYS_openat) wait_at_gate(path);
        else if (path[0] == '/') utimensat(AT_FDCWD, path, times, 0);
        response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
    }
    ioctl(calls, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

int main(int count, char **arguments) {
    require(count > 2, "usage: clock FILE PROGRAM [ARGUMENT]...");
    int calls = intercept(), status;
    sigset_t handled, before;
    sigemptyset(&handled);
    sigaddset(&handled, SIGCHLD);
    sigaddset(&handled, SIGTERM);
    sigaddset(&handled, SIGUSR1);
    sigprocmask(SIG_BLOCK, &handled, &before);
    prctl(PR_SET_PDEATHSIG, SIGKILL);

    pid_t child = fork();
    require(child >= 0, "fork");
    if (child == 0) {
        sigprocmask(SIG_SETMASK, &before, nullptr);
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        // The tester is root in its namespace, but the permissions of files must apply to the program.
        require(prctl(PR_SET_SECUREBITS, SECBIT_NOROOT) == 0, "prctl");
        require(ptrace(PTRACE_TRACEME, 0, nullptr, nullptr) == 0, "ptrace");
        execv(arguments[2], arguments + 2);
        require(0, arguments[2]);
    }
    require(waitpid(child, &status, 0) == child && WIFSTOPPED(status), "exec");
    hide_vdso(child);
    require(ptrace(PTRACE_DETACH, child, nullptr, nullptr) == 0, "ptrace");

    struct pollfd events[] = {{calls, POLLIN, 0}, {signalfd(-1, &handled, 0), POLLIN, 0}};
    for (;;) {
        poll(events, 2, -1);
        if (events[0].revents & POLLIN) answer(calls, arguments[1]);
        if (!(events[1].revents & POLLIN)) continue;
        struct signalfd_siginfo signal;
        require(read(events[1].fd, &signal, sizeof signal) > 0, "signalfd");
        if (signal.ssi_signo == SIGTERM) kill(child, SIGTERM);
        if (signal.ssi_signo == SIGUSR1) kill(child, SIGKILL);
        if (waitpid(child, &status, WNOHANG) != child) continue;
        return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    }
}
