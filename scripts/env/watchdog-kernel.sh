#!/bin/sh
# Tries on a real kernel what src/fence/watchdog-device.ts and test/sim/watchdog.ts rest on: Debian's
# kernel with softdog, in an emulated machine, with our bin/tenure-watchdog. One line for each fact
# (they are in watchdog-kernel.pl); fails if one is not as expected. For Debian on amd64.
set -eu
repo=$(cd "$(dirname "$0")/../.." && pwd)

if ! command -v qemu-system-x86_64 > /dev/null; then
  echo "watchdog kernel: installing qemu-system-x86" >&2
  if [ "$(id -u)" = 0 ]; then sudo=; else sudo=sudo; fi
  # --install, because the package is not named as its program is.
  $sudo sh "$repo/scripts/env/system-packages.sh" --install qemu-system-x86
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM
cd "$work"

# Only unpacked: an installed kernel would change how this machine boots.
kernel=$(apt-cache depends linux-image-amd64 | grep -om1 'linux-image-[0-9].*' || echo linux-image-amd64)
if ! apt-get -q download "$kernel" busybox-static perl-base libc6 libcrypt1 > apt.log 2>&1; then
  cat apt.log >&2
  echo "watchdog kernel: no packages for the guest; run apt-get update first" >&2
  exit 1
fi
mkdir -p kernel root/dev root/sys root/usr/bin root/usr/lib root/usr/lib64
dpkg-deb --fsys-tarfile linux-image-*.deb | tar -xC kernel --wildcards '*/vmlinuz-*' '*/watchdog/*'
rm linux-image-*.deb
for folder in bin lib lib64; do ln -s "usr/$folder" "root/$folder"; done
for deb in *.deb; do
  dpkg-deb --fsys-tarfile "$deb" | tar -xC root --keep-directory-symlink --exclude=gconv --exclude=share
done
ln -s busybox root/bin/sh
find kernel \( -name 'softdog.ko*' -o -name 'watchdog.ko*' \) -exec cp {} root \;
cp "$repo/bin/tenure-watchdog" "$repo/scripts/env/watchdog-kernel.pl" root
cat > root/init << 'END'
#!/bin/sh
export PATH=/bin
busybox mount -t devtmpfs dev /dev
busybox mount -t sysfs sys /sys
busybox insmod /watchdog.ko*
# A port of their own keeps the facts apart from the kernel's messages.
perl /watchdog-kernel.pl > /dev/ttyS1 2>&1
busybox poweroff -f
END
chmod +x root/init
(cd root && find . | bin/busybox cpio -o -H newc 2> /dev/null) > initramfs

# -icount: the guest's clock counts instructions and skips idle time, so a busy host changes no result.
touch facts console
timeout --foreground 300 qemu-system-x86_64 -accel tcg -icount shift=0,sleep=off -m 256 \
  -nodefaults -display none -no-reboot -serial file:console -serial file:facts \
  -kernel kernel/boot/vmlinuz-* -initrd initramfs \
  -append 'console=ttyS0 quiet panic=-1 printk.devkmsg=on' || true
tr -d '\r' < facts
if ! grep -q '^mismatches: ' facts; then
  echo "watchdog kernel: the guest did not finish:" >&2
  tail -n 20 console >&2
fi
grep -q '^mismatches: 0' facts
