package host

import (
	"errors"
	"os"
	"strings"
)

// Sysctl returns a setting of the kernel, with its fields separated by single spaces, or "" and an error. The name has
// slashes, as in "net/ipv4/ip_forward", because that of an interface may have dots. The error matches os.ErrNotExist
// if the kernel lacks the setting, as before its module is loaded.
func Sysctl(name string) (string, error) {
	value, err := os.ReadFile("/proc/sys/" + name)
	return strings.Join(strings.Fields(string(value)), " "), err
}

// SetSysctl changes a setting of the kernel.
func SetSysctl(name, value string) error { return os.WriteFile("/proc/sys/"+name, []byte(value), 0) }

// BackupOnly reports whether IPVS forwards nothing while a backup daemon runs. It returns true if the sysctl cannot be
// read, and false if the kernel does not have it.
func BackupOnly() bool {
	value, err := Sysctl("net/ipv4/vs/backup_only")
	return value != "0" && !errors.Is(err, os.ErrNotExist)
}
