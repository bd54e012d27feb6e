package cloud

// The secrets provider base64key://, which saves tests the key derivation from a passphrase in every command.
import _ "gocloud.dev/secrets/localsecrets"
