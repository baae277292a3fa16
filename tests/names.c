// tests/names.c: a process that resolves names by files, and asks no name server. Built and
// preloaded by tests/cluster/test_addresses.py. The file NAMES/HOST holds a numeric address. If it
// is a FIFO, the lookup hangs, as with a name server that is silent.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>

int getaddrinfo(const char* host, const char* service, const struct addrinfo* hints,
                struct addrinfo** found) {
    int (*real)(const char*, const char*, const struct addrinfo*, struct addrinfo**);
    *(void**)&real = dlsym(RTLD_NEXT, "getaddrinfo");
    char path[1024], address[64];
    snprintf(path, sizeof path, "%s/%s", getenv("NAMES"), host);
    FILE* file = fopen(path, "r");
    if (!file) return EAI_NONAME;
    const int words = fscanf(file, "%63s", address);
    fclose(file);
    struct addrinfo numeric = *hints;
    numeric.ai_flags |= AI_NUMERICHOST;
    return words == 1 ? real(address, service, &numeric, found) : EAI_NONAME;
}
