/* A star of access links between the tun devices t0, t1, ..., fast enough for some hundred Mbit/s.

   usage: star HOSTS ONE_WAY_MS MBPS LOSS SECONDS

   The host with the address x.x.x.k sits at device k - 1. A packet passes its sender's uplink, is lost by chance,
   passes its receiver's downlink, and arrives after the delay. Each link drops what would wait for over 100 ms. */
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { MOST_HOSTS = 8, MTU = 1500, LAST_ADDRESS_BYTE = 19, TICK_US = 250 };
static const double QUEUE_S = 0.1;

struct packet {
    struct packet *next;
    double due_s;
    ssize_t size;
    unsigned char bytes[MTU];
};

struct link {
    struct packet *first, *last;
    double busy_until_s;
};

static double byte_s;

static double clock_s(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec + now.tv_nsec / 1e9;
}

static int open_device(int host) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, IFNAMSIZ, "t%d", host);
    int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (device < 0 || ioctl(device, TUNSETIFF, &request)) {
        perror("/dev/net/tun");
        exit(1);
    }
    return device;
}

/* Queue a packet on a link, which owns it from now on. */
static void enter(struct link *link, struct packet *packet, double now_s, double delay_s) {
    if (link->busy_until_s > now_s + QUEUE_S) {
        free(packet);
        return;
    }
    if (link->busy_until_s < now_s) link->busy_until_s = now_s;
    link->busy_until_s += packet->size * byte_s;
    packet->due_s = link->busy_until_s + delay_s;
    packet->next = NULL;
    *(link->first ? &link->last->next : &link->first) = packet;
    link->last = packet;
}

/* Return the next packet that is through a link, or NULL. */
static struct packet *leave(struct link *link, double now_s) {
    struct packet *packet = link->first;
    if (!packet || packet->due_s > now_s) return NULL;
    link->first = packet->next;
    return packet;
}

static struct packet *receive(int device) {
    struct packet *packet = malloc(sizeof *packet);
    if ((packet->size = read(device, packet->bytes, MTU)) > LAST_ADDRESS_BYTE) return packet;
    free(packet);
    return NULL;
}

int main(int count, char **words) {
    if (count != 6 || atoi(words[1]) > MOST_HOSTS) return 2;
    int hosts = atoi(words[1]), devices[MOST_HOSTS];
    double delay_s = atof(words[2]) / 1e3, loss = atof(words[4]), until_s = clock_s() + atof(words[5]);
    struct link up[MOST_HOSTS] = {0}, down[MOST_HOSTS] = {0};
    byte_s = 8e-6 / atof(words[3]);
    for (int host = 0; host < hosts; host++) devices[host] = open_device(host);
    fclose(stdout); /* the devices are there */
    for (double now_s = clock_s(); now_s < until_s; usleep(TICK_US), now_s = clock_s()) {
        for (int host = 0; host < hosts; host++) {
            struct packet *packet;
            while ((packet = receive(devices[host]))) enter(&up[host], packet, now_s, 0);
            while ((packet = leave(&up[host], now_s))) {
                int target = packet->bytes[LAST_ADDRESS_BYTE] - 1, is_ipv4 = packet->bytes[0] >> 4 == 4;
                if (is_ipv4 && target >= 0 && target < hosts && drand48() >= loss)
                    enter(&down[target], packet, now_s, delay_s);
                else
                    free(packet);
            }
            while ((packet = leave(&down[host], now_s))) {
                if (write(devices[host], packet->bytes, packet->size) < 0) perror("write");
                free(packet);
            }
        }
    }
}
