package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

const (
	socketMode = 0o660
	readMode   = 0o666

	// maxReaders is how many connections the read-only socket allows. Each may cost the memory of a whole table,
	// and any user of the host can open them.
	maxReaders = 32
)

// Run serves the API on a unix socket at path until ctx ends. The socket belongs to the process's user and to
// Group, and has mode 0660. Callers are identified by SO_PEERCRED; see unix(7). Run fails when another process is
// listening at path. See Serve for shutdown behavior and limits. Call Run only once.
func (s *Server) Run(ctx context.Context, path string) error {
	l, err := listen(path, socketMode, s.log)
	if err == nil {
		close(s.listening)
		err = s.Serve(ctx, l, identifyProcess)
	}
	if err != nil {
		return fmt.Errorf("API socket %s: %w", path, err)
	}
	return nil
}

// RunRead serves the API on a unix socket at path that every user of the host may open, for reading only. It
// returns when ctx ends. It keeps trying after an error, because a director must not stop for its readers. See Run.
func (s *Server) RunRead(ctx context.Context, path string) error {
	open := func() (net.Listener, error) {
		l, err := listen(path, readMode, s.log)
		if err != nil {
			return nil, fmt.Errorf("read-only socket %s: %w", path, err)
		}
		return l, nil
	}
	return s.keepServing(ctx, "readers are", "api.socket", open, func(l net.Listener) error {
		return s.serve(ctx, l, s.handler(identifyReader), maxReaders, monitorTimeout)
	})
}

// socket is a unix listener that removes its file when it is closed.
type socket struct {
	*net.UnixListener
	path string
}

// Addr implements net.Listener.
func (s *socket) Addr() net.Addr { return &net.UnixAddr{Name: s.path, Net: "unix"} }

// Close implements net.Listener.
func (s *socket) Close() error {
	return errors.Join(os.Remove(s.path), s.UnixListener.Close())
}

// listen creates the socket at path, and replaces any socket left behind by a killed agent. It creates the socket
// in a private directory and moves it to path with its final group and mode, so that other users can never open it.
func listen(path string, mode fs.FileMode, log *slog.Logger) (net.Listener, error) {
	parent := filepath.Dir(path)
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return nil, fmt.Errorf("create its directory: %w", err)
	}
	if err := checkFree(path); err != nil {
		return nil, err
	}
	private, err := os.MkdirTemp(parent, ".api-")
	if err != nil {
		return nil, fmt.Errorf("create a private directory: %w", err)
	}
	defer os.RemoveAll(private)
	dir, err := os.Open(private)
	if err != nil {
		return nil, fmt.Errorf("open the private directory: %w", err)
	}
	defer dir.Close()
	// The kernel accepts 107 bytes, all of which path alone may need.
	short := fmt.Sprintf("/proc/self/fd/%d/s", dir.Fd())
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: short, Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	created := filepath.Join(private, "s")
	err = setAccess(created, mode, log)
	if err == nil {
		err = os.Rename(created, path)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &socket{UnixListener: l, path: path}, nil
}

// checkFree returns an error when path is not a socket, or when a process is listening on it.
func checkFree(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return errors.New("the file exists and is not a socket")
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		conn.Close()
		return fmt.Errorf("another agent is listening there: %w", unix.EADDRINUSE)
	}
	return nil
}

func setAccess(path string, mode fs.FileMode, log *slog.Logger) error {
	if group, err := user.LookupGroup(api.Group); err == nil {
		gid, err := strconv.Atoi(group.Gid)
		if err == nil && gid != os.Getegid() { // the group of a new file; systemd may forbid the call
			err = os.Chown(path, -1, gid)
		}
		if err != nil {
			log.Warn("the API socket keeps the agent's own group", "group", api.Group, "error", err)
		}
	}
	return os.Chmod(path, mode)
}

// A process is the caller at the other end of a unix socket. Its value is the user id.
type process uint32

// A reader is a caller at the other end of the read-only socket.
type reader struct{ process }

// Grant returns the role of everyone who can open the socket of RunRead.
func (reader) Grant() access.Grant { return access.Grant{Role: access.Read} }

func identifyReader(conn net.Conn, r *http.Request) (Caller, error) {
	caller, err := identifyProcess(conn, r)
	if err != nil {
		return nil, err
	}
	return reader{caller.(process)}, nil
}

// identifyProcess reads the credentials that the kernel recorded when the caller connected.
func identifyProcess(conn net.Conn, _ *http.Request) (Caller, error) {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return nil, fmt.Errorf("identify the caller: %T is not a unix socket", conn)
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, fmt.Errorf("identify the caller: %w", err)
	}
	var uid uint32
	var credErr error
	err = raw.Control(func(fd uintptr) { uid, credErr = peerUser(int(fd)) })
	if err = errors.Join(err, credErr); err != nil {
		return nil, fmt.Errorf("identify the caller: %w", err)
	}
	return process(uid), nil
}

// Grant returns the role of everyone who can open the socket of Run.
func (process) Grant() access.Grant { return access.Grant{Role: access.Admin} }

// Author returns the user's name. Root may act for another user, in which case both are named.
func (p process) Author(claimed string) string {
	id := strconv.FormatUint(uint64(p), 10)
	name := "uid " + id
	if u, err := user.LookupId(id); err == nil {
		name = u.Username
	}
	if p != 0 || claimed == "" || claimed == name {
		return name
	}
	return claimed + " as " + name
}
