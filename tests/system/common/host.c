/* Preloaded into the processes that tests start: see host.rs. It replaces the functions with which
 * the standard library of Rust finds a file or a socket. Their headers are not included, because
 * these promise that no path is null, and that library probes statx(2) with one. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/un.h>

/* What the program would learn from, with all that is below it. Each is also hidden below /usr. */
static const char *const HIDDEN[] = {
    /* Cron. */
    "/bin/crond", "/bin/crontab", "/etc/cron.d", "/etc/crontab", "/etc/default/cron",
    "/etc/sysconfig/crond", "/run/cron.pid", "/run/crond.pid", "/sbin/crond", "/var/spool/cron",
    /* What cron gives its lines. */
    "/etc/default/locale", "/etc/environment", "/etc/locale.conf", "/etc/pam.d/cron",
    "/etc/pam.d/crond", "/etc/security/limits.conf", "/etc/security/limits.d",
    "/etc/security/pam_env.conf",
    /* Systemd. */
    "/etc/systemd", "/lib/systemd/system", "/lib/systemd/system-generators", "/local/lib/systemd",
    "/run/systemd/generator", "/run/systemd/system", "/run/systemd/transient",
    /* Logs and mail. SENDMAIL is the path of the stand-in. */
    "/bin/sendmail", "/dev/log", "/run/systemd/journal/socket", "/sbin/sendmail", SENDMAIL,
    /* The time zone and the policies. */
    "/etc/crypto-policies/state", "/etc/localtime", "/etc/timezone",
    "/proc/sys/crypto/fips_enabled", "/sys/fs/selinux",
    /* An installed bellwether or Dkron. */
    "/etc/bellwether", "/etc/dkron", "/run/bellwether", "/var/lib/bellwether",
};

static int is_hidden(const char *path) {
    if (strncmp(path, "/usr/", 5) == 0) {
        path += 4;
    }
    for (size_t i = 0; i < sizeof HIDDEN / sizeof *HIDDEN; i++) {
        size_t length = strlen(HIDDEN[i]);
        if (strncmp(path, HIDDEN[i], length) == 0 && (!path[length] || path[length] == '/')) {
            return 1;
        }
    }
    return 0;
}

/* The path that the kernel gets. */
static const char *shown(const char *path) {
    if (!path) {
        return path;
    }
    /* This file decides in which dialect crontabs are read. */
    if (strcmp(path, "/etc/debian_version") == 0) {
        return "/dev/null";
    }
    return is_hidden(path) ? "/proc/self/hidden" : path;
}

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

int open64(const char *path, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    unsigned mode = va_arg(rest, unsigned);
    va_end(rest);
    return REAL(open64)(shown(path), flags, mode);
}

void *opendir(const char *path) {
    return REAL(opendir)(shown(path));
}

int statx(int dir, const char *path, int flags, unsigned mask, void *status) {
    return REAL(statx)(dir, shown(path), flags, mask, status);
}

int stat64(const char *path, void *status) {
    return REAL(stat64)(shown(path), status);
}

int lstat64(const char *path, void *status) {
    return REAL(lstat64)(shown(path), status);
}

/* AF_UNIX and AF_INET. */
enum { UNIX = 1, INET = 2 };
/* The port and the address of 127.0.0.1:8080, where a client looks for an agent by default. */
static const unsigned char DEFAULT_AGENT[] = {8080 >> 8, 8080 & 255, 127, 0, 0, 1};

int connect(int socket, const struct sockaddr_un *address, unsigned length) {
    if (address->sun_family == UNIX && is_hidden(address->sun_path)) {
        errno = ENOENT;
        return -1;
    }
    if (address->sun_family == INET &&
        memcmp(address->sun_path, DEFAULT_AGENT, sizeof DEFAULT_AGENT) == 0) {
        errno = ECONNREFUSED;
        return -1;
    }
    return REAL(connect)(socket, address, length);
}
