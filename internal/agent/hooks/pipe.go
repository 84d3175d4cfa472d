package hooks

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// A pipe is the writing end of a named pipe. It never blocks.
type pipe struct {
	path    string
	fd      int
	inode   unix.Stat_t
	created bool
}

// openPipe creates the pipe if it is missing. It opens it for reading too, as keepalived does: the kernel then keeps
// the lines for a reader that comes later.
func openPipe(path string) (*pipe, error) {
	p := &pipe{path: path}
	if err := unix.Lstat(path, &p.inode); err != nil {
		if err := unix.Mkfifo(path, 0o600); err != nil {
			return nil, fmt.Errorf("cannot create it: %w; use a path in /run/ipvs-ha, or create it with: mkfifo -m 644 PATH; chown ipvs-ha PATH", err)
		}
		p.created = true
	} else if p.inode.Mode&unix.S_IFMT != unix.S_IFIFO { // opening a device may have effects
		return nil, errors.New("it is not a FIFO; remove it, or use another path")
	}
	var err error
	if p.fd, err = unix.Open(path, unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC|unix.O_NOFOLLOW, 0); err != nil {
		return nil, fmt.Errorf("cannot open it: %w; give it to the agent's user: chown ipvs-ha PATH", err)
	}
	if err = unix.Fstat(p.fd, &p.inode); err == nil && p.inode.Mode&unix.S_IFMT != unix.S_IFIFO {
		err = errors.New("it is not a FIFO")
	}
	if err == nil && p.created {
		err = unix.Fchmod(p.fd, 0o644) // whatever the umask is: the checker has another user
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(p.fd))
	}
	return p, nil
}

// current reports whether the path still leads to p.
func (p *pipe) current() bool {
	var now unix.Stat_t
	return unix.Lstat(p.path, &now) == nil && now.Dev == p.inode.Dev && now.Ino == p.inode.Ino
}

// write returns false if the pipe is full. A line is shorter than PIPE_BUF, so the kernel takes all of it or nothing.
func (p *pipe) write(line string) bool {
	_, err := unix.Write(p.fd, []byte(line+"\n"))
	return err == nil
}

// unread reports whether the pipe holds lines.
func (p *pipe) unread() bool {
	n, err := unix.IoctlGetInt(p.fd, unix.TIOCINQ)
	return err == nil && n > 0
}

// close removes the name first, so that a reader that opens the pipe again after its end does not wait for ever.
func (p *pipe) close() {
	if p.created && p.current() {
		_ = os.Remove(p.path) // one that stays is used again
	}
	_ = unix.Close(p.fd)
}
