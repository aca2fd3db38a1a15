/* Its first thread ends, and a second one then uses 100 MiB for ten minutes. */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void *use_memory(void *first) {
    pthread_join((pthread_t)first, NULL);
    char *memory = memset(malloc(100 << 20), 1, 100 << 20);
    sleep(600);
    return memory;
}

int main(void) {
    pthread_t second;
    pthread_create(&second, NULL, use_memory, (void *)pthread_self());
    pthread_exit(NULL);
}
