/* Loaded into a process under test. Replaces the syncs of everything in TESTDISK_ROOT.
 *
 * A sync copies what has become durable into TESTDISK_STATE:
 *
 *   INODE          a second name of the file. It keeps the file, and its number, after a deletion
 *   INODE.synced   the bytes of a file, or a line "f|d INODE NAME" for each entry of a directory
 *
 * The test controls the syncs with further files there: `hang`, `fail` and `die`. See disk.rs.
 */
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int state = -1;
static long syncs;

static void check(bool is_ok, const char *what) {
    if (is_ok) return;
    perror(what);
    abort();
}

/* Reads a file with which the test controls the syncs. Returns false if there is none. */
static bool read_order(const char *name, char text[static 256]) {
    int file = openat(state, name, O_RDONLY | O_CLOEXEC);
    if (file < 0) return false;
    ssize_t length = read(file, text, 255);
    check(length >= 0, name);
    text[length] = 0;
    close(file);
    return true;
}

static int create(const char *name) {
    int file = openat(state, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    check(file >= 0, name);
    return file;
}

/* Gives a file its second name. Returns false if it has been deleted. */
static bool keep(int dir, const char *name, struct stat *found) {
    char inode[32];
    unlinkat(state, "link", 0);
    if (linkat(dir, name, state, "link", AT_SYMLINK_FOLLOW) != 0) {
        check(errno == ENOENT, name);
        return false;
    }
    check(fstatat(state, "link", found, 0) == 0, name);
    snprintf(inode, sizeof inode, "%lu", (unsigned long)found->st_ino);
    check(renameat(state, "link", state, inode) == 0, name);
    return true;
}

static void copy_names(const char *path, int copy) {
    DIR *dir = opendir(path);
    check(dir != nullptr, path);
    for (struct dirent *entry; (entry = readdir(dir)) != nullptr;) {
        struct stat found;
        const char *name = entry->d_name;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) continue;
        if (fstatat(dirfd(dir), name, &found, 0) != 0) continue;
        bool is_dir = S_ISDIR(found.st_mode);
        if (!is_dir && !keep(dirfd(dir), name, &found)) continue;
        check(dprintf(copy, "%c %lu %s\n", is_dir ? 'd' : 'f', (unsigned long)found.st_ino, name) > 0, name);
    }
    closedir(dir);
}

static void copy_bytes(const char *path, int copy) {
    static char bytes[1 << 16];
    int file = open(path, O_RDONLY | O_CLOEXEC);
    check(file >= 0, path);
    for (ssize_t length; (length = read(file, bytes, sizeof bytes)) != 0;) {
        check(length > 0 && write(copy, bytes, (size_t)length) == length, path);
    }
    close(file);
}

static void make_durable(const char *path) {
    struct stat found;
    char name[48];
    check(stat(path, &found) == 0, path);
    if (!S_ISDIR(found.st_mode) && !keep(AT_FDCWD, path, &found)) return;
    int copy = create("copy");
    (S_ISDIR(found.st_mode) ? copy_names : copy_bytes)(path, copy);
    close(copy);
    snprintf(name, sizeof name, "%lu.synced", (unsigned long)found.st_ino);
    check(renameat(state, "copy", state, name) == 0, name);
}

static int sync_file(int file, long call) {
    char link[64], path[PATH_MAX] = {}, order[256];
    const char *root = getenv("TESTDISK_ROOT"), *states = getenv("TESTDISK_STATE");
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    bool is_watched = root && states && readlink(link, path, sizeof path - 1) > 0 && strncmp(path, root, strlen(root)) == 0;
    if (!is_watched) return (int)syscall(call, file);
    pthread_mutex_lock(&lock);
    if (state < 0) state = open(states, O_DIRECTORY | O_CLOEXEC);
    check(state >= 0, states);
    while (read_order("hang", order)) {
        close(create("waiting"));
        usleep(10000);
    }
    if (read_order("die", order) && ++syncs == atol(order)) raise(SIGKILL);
    bool fails = read_order("fail", order) && strstr(path + strlen(root), order) != nullptr;
    if (!fails) make_durable(link);
    pthread_mutex_unlock(&lock);
    if (fails) errno = EIO;
    return fails ? -1 : 0;
}

int fsync(int file) { return sync_file(file, SYS_fsync); }

int fdatasync(int file) { return sync_file(file, SYS_fdatasync); }
