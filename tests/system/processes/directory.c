/* A name service for tests. The file DIRECTORY/NAME has the ID of the user NAME. A lookup hangs if
 * that file is a FIFO, and the lookup of a user's groups if DIRECTORY/NAME.groups is one. */
#include <nss.h>
#include <pwd.h>
#include <stdio.h>

static unsigned read_id(const char *name, const char *suffix) {
    char path[4096];
    unsigned id = 0;
    snprintf(path, sizeof path, "%s/%s%s", DIRECTORY, name, suffix);
    FILE *file = fopen(path, "r");
    if (!file) return 0;
    if (fscanf(file, "%u", &id) != 1) id = 0;
    fclose(file);
    return id;
}

enum nss_status _nss_test_getpwnam_r(const char *name, struct passwd *entry, char *buffer,
                                     size_t length, int *error) {
    unsigned id = read_id(name, "");
    *entry = (struct passwd){(char *)name, "x", id, id, "", "/", "/bin/sh"};
    return id ? NSS_STATUS_SUCCESS : NSS_STATUS_NOTFOUND;
}

enum nss_status _nss_test_initgroups_dyn(const char *name, gid_t group, long *start, long *size,
                                         gid_t **groups, long limit, int *error) {
    read_id(name, ".groups");
    return NSS_STATUS_NOTFOUND;
}
