package apiclient

import "golang.org/x/sys/unix"

// socketPair returns two connected sockets, which no other program inherits.
func socketPair() ([2]int, error) {
	return unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
}
