# boot.sh DIRECTORY NAME: the first process of a host. lab.py runs it in new namespaces.
set -e
[ $$ -eq 1 ]
cd "$1"
hostname "$2"
mkdir -p cache lib log tmp dev
chmod 1777 tmp
for each in cache lib log tmp; do mount --bind $each /var/$each; done
mount -t tmpfs -o mode=755 run /run
mount --bind ../hosts /etc/hosts

# Hide the watchdog, sysrq-trigger and cgroups, with which a cluster manager could harm the machine.
mount -t tmpfs -o mode=755 dev dev
for each in null zero random urandom; do
    touch dev/$each
    mount --bind /dev/$each dev/$each
done
mkdir -m 1777 dev/shm
ln -s /proc/self/fd dev/fd
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
mount -n --move dev /dev
umount -l /sys
mount -t sysfs -o ro sys /sys
[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
mount --bind -o ro /proc/sys /proc/sys

cat /proc/sys/kernel/random/uuid >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
echo ready
# With SIGCHLD ignored, the kernel reaps orphaned processes.
exec env --ignore-signal=CHLD sleep infinity
