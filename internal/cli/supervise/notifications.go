//go:build linux

package supervise

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// listen opens a socket for sd_notify(3). It has an abstract name, which needs no writable directory.
func listen() (*net.UnixConn, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "notifications")
	defer file.Close()
	if err := errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PASSCRED, 1), unix.Bind(fd, &unix.SockaddrUnix{})); err != nil {
		return nil, err
	}
	socket, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return socket.(*net.UnixConn), nil
}

// receive calls notified for each message of one process, because any user can write to an abstract socket. It returns
// after finish or Close, and reports whether there was such a message.
func receive(socket *net.UnixConn, pid int, notified func()) (heard bool) {
	text, control := make([]byte, 1), make([]byte, unix.CmsgSpace(unix.SizeofUcred))
	for {
		_, n, _, _, err := socket.ReadMsgUnix(text, control)
		if err != nil {
			return heard
		}
		switch sender(control[:n]) {
		case pid:
			heard = true
			notified()
		case os.Getpid():
			return heard
		}
	}
}

// finish makes receive return after the messages that are queued, which Close would lose.
func finish(socket *net.UnixConn) {
	if _, err := socket.WriteTo([]byte{0}, socket.LocalAddr()); err != nil {
		socket.Close()
	}
}

// sender returns the process that a control message names, or 0.
func sender(control []byte) int {
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil || len(messages) == 0 {
		return 0
	}
	credentials, err := unix.ParseUnixCredentials(&messages[0])
	if err != nil {
		return 0
	}
	return int(credentials.Pid)
}
