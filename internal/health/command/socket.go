package command

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// agentUser is the name of the agent's user in the systemd unit.
const agentUser = "ipvs-ha"

// guarded is a unix listener that accepts only root, the agent's user and the user of this process.
// The socket's file mode cannot do that: an unprivileged process cannot give the socket to another
// user.
type guarded struct {
	*net.UnixListener
	agent   uint32 // the user id of agentUser; 0 if the host has no such user
	log     *slog.Logger
	refused uint32 // the last refused user, who is reported only once
}

// listen creates the socket at path, and replaces any socket left behind by a killed checker.
func listen(path string, log *slog.Logger) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("create its directory: %w", err)
	}
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == fs.ModeSocket {
		conn, err := net.Dial("unix", path)
		if err == nil {
			conn.Close()
			return nil, fmt.Errorf("another checker is listening there: %w", unix.EADDRINUSE)
		}
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &guarded{UnixListener: l, agent: lookup(agentUser), log: log}, nil
}

// lookup returns the id of a user, or 0 if there is no such user.
func lookup(name string) uint32 {
	u, err := user.Lookup(name)
	if err != nil {
		return 0
	}
	id, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		return 0
	}
	return uint32(id)
}

// Accept implements net.Listener.
func (l *guarded) Accept() (net.Conn, error) {
	for {
		conn, err := l.AcceptUnix()
		if err != nil {
			return nil, err
		}
		user, err := peer(conn)
		if err == nil && (allowed(user, uint32(os.Geteuid())) || user == l.agent) {
			return conn, nil
		}
		conn.Close()
		switch {
		case err != nil:
			l.log.Warn("refused a connection to the socket: its user is unknown", "error", err)
			continue
		case user != l.refused:
			l.log.Warn("refused a connection to the socket; only root and the agent may use it", "uid", user)
		}
		l.refused = user
	}
}

// allowed reports whether a user may run commands as the user self.
func allowed(user, self uint32) bool { return user == 0 || user == self }

// peer returns the user who has connected.
func peer(conn *net.UnixConn) (user uint32, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var credentials *unix.Ucred
	var failed error
	err = raw.Control(func(fd uintptr) {
		credentials, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err := errors.Join(err, failed); err != nil {
		return 0, err
	}
	return credentials.Uid, nil
}
