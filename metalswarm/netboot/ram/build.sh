#!/bin/sh
# build.sh OUT [PACKAGE...]: kernel and file system of the RAM system, made from packages of this machine's release. Nothing of them
# is installed here. The packages have firmware. OUT gets `kernel`, and `ram` with the programs and drivers.
# `tools.tar.gz` has programs for a running system that starts them by kexec, and the other files describe `ram`.
set -eu
out=$1
shift
here=$(dirname "$(readlink -f "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 143' HUP INT TERM
root=$work/root stage=$work/stage

. /etc/os-release
case $ID in ubuntu) kernel=linux-image-generic ;; *) kernel=linux-image-amd64 ;; esac
programs='busybox-static kexec-tools kmod udev zstd openssl openssh-client fdisk util-linux ipmitool nvme-cli
    dosfstools e2fsprogs xfsprogs mdadm efibootmgr openssh-server'

# With an empty list of installed packages, apt fetches everything that they need.
mkdir -p "$work/debs/partial" "$root/usr/bin" "$root/usr/sbin" "$root/usr/lib" "$root/usr/lib64"
: >"$work/status"
# shellcheck disable=SC2086 # lists of packages
apt-get -qq -oDir::State::status="$work/status" -oDir::Cache::archives="$work/debs" -oDebug::NoLocking=1 \
    -oAPT::Sandbox::User=root install --yes --download-only --no-install-recommends $kernel $programs "$@"
for folder in bin sbin lib lib64; do ln -s "usr/$folder" "$root/$folder"; done
for package in "$work"/debs/*.deb; do
    dpkg-deb --fsys-tarfile "$package" |
        tar -x --keep-directory-symlink --exclude=./usr/share/doc --exclude=./usr/share/man --exclude=./usr/share/locale -C "$root"
done
version=$(ls "$root/lib/modules")
depmod -b "$root" "$version"

mkdir -p "$stage/usr/bin" "$stage/usr/sbin" "$stage/usr/lib/modules/$version" "$stage/usr/lib64" "$stage/etc"
for folder in bin sbin lib lib64; do ln -s "usr/$folder" "$stage/$folder"; done

add() { # PATH: a program and the libraries that it is linked with
    loader=$(ls "$root"/lib64/ld-linux-x86-64.so.2)
    linked=$(chroot "$root" "${loader#"$root"}" --list "$1" 2>/dev/null | grep -o '/[^ ]*' || true)
    for file in "$1" $linked; do
        if [ ! -e "$stage$file" ]; then
            mkdir -p "$stage$(dirname "$file")"
            cp -L "$root$file" "$stage$file"
        fi
    done
}
add_programs() { # NAME...
    # shellcheck disable=SC2012,SC2086 # names of programs are single words
    for program; do add "/$(cd "$root" && ls usr/sbin/$program usr/bin/$program 2>/dev/null | head -n 1)"; done
}
cp "$root/usr/bin/busybox" "$stage/usr/bin/" # static
ln -s busybox "$stage/usr/bin/sh"
add_programs blockdev efibootmgr kexec sfdisk wipefs
mkdir -p "$out"
tar -c -z -C "$stage" -f "$out/tools.tar.gz" bin sbin lib lib64 usr
add_programs kmod udevadm zstd openssl ssh-keygen blkdiscard blkid e2fsck fatlabel ipmitool nvme mdadm mkfs.fat resize2fs \
    sshd tune2fs xfs_db
# Since OpenSSH 9.8, sshd consists of several programs.
for part in "$root"/usr/lib/openssh/sshd-*; do [ ! -e "$part" ] || add "${part#"$root"}"; done
ln -sf ../bin/kmod "$stage/usr/sbin/modprobe"
mkdir -p "$stage/usr/lib/systemd" "$stage/usr/lib/udev/rules.d"
ln -s ../../bin/udevadm "$stage/usr/lib/systemd/systemd-udevd"
# Since version 256, udev loads these libraries when it needs them, and is not linked with them.
for library in libkmod.so.2 libblkid.so.1 libacl.so.1; do add "/usr/lib/x86_64-linux-gnu/$library"; done
for helper in ata_id scsi_id; do add /usr/lib/udev/$helper; done
for rules in 50-udev-default 60-block 60-persistent-storage 75-net-description 80-drivers 80-net-setup-link; do
    cp "$root/usr/lib/udev/rules.d/$rules.rules" "$stage/usr/lib/udev/rules.d/"
done
# Network cards get the names that the installed system will give them.
install -D -m 644 -t "$stage/usr/lib/systemd/network" "$root/usr/lib/systemd/network/99-default.link"
printf 'root:x:0:0::/:/bin/sh\n' >"$stage/etc/passwd"
printf 'root:x:0:\n' >"$stage/etc/group"
cp "$here/init.sh" "$stage/init"
cp "$here/hardware.sh" "$here/drivers.sh" "$stage/"
install -D -m 644 -t "$stage/steps" "$here/link.sh" "$here/over_ssh.sh"
chmod 755 "$stage/init"

# Drivers of disks, network cards and BMCs, each with the modules that it needs: modules.dep lists them in one line.
modules=lib/modules/$version
# Disks can be behind controllers that the kernel counts among the buses, like Intel's VMD.
grep -E -e '/drivers/(ata|block|char/ipmi|message|mmc|net/(ethernet|phy|mdio|usb)|nvme|pci/controller|scsi|usb/(host|storage)|virtio)/' \
    -e '/(virtio_net|bonding|8021q|raid1|efivarfs|ext4|vfat|xfs|crc32c[^/]*|nls_(cp437|ascii|iso8859-1|utf8))\.ko' \
    "$root/$modules/modules.dep" | tr -d : | tr ' ' '\n' | sort -u >"$work/modules"
cp "$root/$modules/modules.order" "$root/$modules"/modules.builtin* "$stage/$modules/"
(cd "$root/$modules" && cpio --quiet -pd "$stage/$modules" <"$work/modules")
# The RAM system has no libraries to unpack them.
find "$stage/$modules" -name '*.ko.xz' -exec xz -d {} +
find "$stage/$modules" -name '*.ko.zst' -exec zstd -q -d --rm {} +
depmod -b "$stage" "$version"
# Only what these drivers name; the files may be compressed.
find "$stage/$modules" -name '*.ko' -exec modinfo -F firmware {} + | sort -u | while read -r name; do
    for file in "$root/lib/firmware/$name" "$root/lib/firmware/$name.xz" "$root/lib/firmware/$name.zst"; do
        [ ! -f "$file" ] || install -D -m 644 "$file" "$stage/${file#"$root"/}"
    done
done

# One archive: GRUB opens all of them at once, and the download of a second one would wait until it times out.
(cd "$stage" && find . | sort | cpio --quiet -o -H newc -R 0:0) >"$work/ram"
echo "$version" >"$out/release"
wc -c <"$work/ram" >"$out/size"
cp "$stage/$modules/modules.alias" "$stage/$modules/modules.builtin" "$stage/$modules/modules.builtin.modinfo" "$out/"
mkdir -p "$stage/lib/firmware"
find "$stage/lib/firmware/" -type f -printf '%P\n' >"$out/firmware"
cp "$root"/boot/vmlinuz-* "$out/kernel"
zstd -q -T0 -10 "$work/ram" -o "$out/ram"
chmod 644 "$out"/*
