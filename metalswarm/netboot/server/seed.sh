# Files from which cloud-init learns who the machine is.
# shellcheck shell=sh disable=SC2154 # the variables of the machine

write_seed() { # FOLDER
    ssh-keygen -q -t ed25519 -N '' -C "$name" -f /run/key
    printf '%s\n' "$meta_data" >"$1/meta-data"
    printf '%s\n' "$network_config" | sed "s/{mac}/$mac/g" >"$1/network-config"
    # cloud-init would make new host keys. The machine gets the one whose public half is reported here.
    {
        printf '%s\n' "$user_data"
        echo 'ssh_keys:'
        echo '  ed25519_private: |'
        sed 's/^/    /' /run/key
        echo "  ed25519_public: $(cat /run/key.pub)"
    } >"$1/user-data"
}
