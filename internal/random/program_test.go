package random

import (
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/lab"
)

// The program is what clients come for: it tells them the name of its host. It is a listener of the test or, with the
// feature process, the test's binary in a cgroup of its own, as under systemd.

const (
	asProgram = "as-program" // the first argument
	cgroups   = "/sys/fs/cgroup"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 5 && os.Args[1] == asProgram {
		log.Fatal(runProgram(os.Args[2], os.Args[3], os.Args[4]))
	}
	m.Run()
}

// runProgram serves until SIGTERM, and then waits to be killed.
func runProgram(name, cgroup, pidFile string) error {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	if err := os.WriteFile(filepath.Join(cgroup, "cgroup.procs"), []byte("0"), 0); err != nil {
		return err
	}
	listener, err := listenAs(name, pidFile)
	for err == nil {
		<-stop
		err = listener.Close()
	}
	return err
}

func listenAs(name, pidFile string) (net.Listener, error) {
	listener, err := net.Listen("tcp4", ":80")
	if err != nil {
		return nil, err
	}
	go lab.Accept(listener, func(conn net.Conn) {
		if conn.LocalAddr().String() != mainVIP+":80" || !exists(filepath.Join(filepath.Dir(pidFile), stoppedFile)) {
			_, _ = io.WriteString(conn, name)
		}
	})
	return listener, os.WriteFile(pidFile, nil, 0o600)
}

type process struct{ *lab.Process }

func (p process) Close() error {
	p.Kill()
	return nil
}

// processName is unique, because all hosts of all clusters see each other's processes.
func (r *run) processName(h *host) string {
	return h.name + "-" + strings.TrimPrefix(filepath.Base(r.dir), "random")
}

// installProgram gives the program of a host its name and its cgroup, unless it has them, and returns both paths.
func (r *run) installProgram(h *host) (binary, cgroup string) {
	own, err := os.ReadFile("/proc/self/cgroup")
	r.must(err)
	_, parent, _ := strings.Cut(string(own), "0::")
	binary, cgroup = h.file(r.processName(h)), filepath.Join(cgroups, strings.TrimSpace(parent), "random-"+r.processName(h))
	if exists(binary) {
		return binary, cgroup
	}
	if entries, _ := os.ReadDir(cgroups); len(entries) == 0 { // the test has a fresh /sys
		if err := syscall.Mount("cgroup2", cgroups, "cgroup2", 0, ""); err != syscall.EBUSY { // another cluster may be faster
			r.must(err)
		}
	}
	r.must(os.Mkdir(cgroup, 0o755))
	r.t.Cleanup(func() { os.Remove(cgroup) })
	r.must(os.Symlink(fmt.Sprintf("/proc/%d/exe", os.Getpid()), binary))
	return binary, cgroup
}

func (r *run) startProgram(h *host) {
	pidFile := h.file("program.pid")
	if !r.has("process") {
		r.must(lab.Enter(h.ns, func() (err error) {
			h.program, err = listenAs(h.name, pidFile)
			return err
		}))
		return
	}
	binary, cgroup := r.installProgram(h)
	r.must(os.RemoveAll(pidFile))
	h.program = process{r.network.Start(h.ns, exec.Command(binary, asProgram, h.name, cgroup, pidFile), h.file("program.log"))}
	r.await("the program listens on "+h.name, 10*time.Millisecond, func() bool { return exists(pidFile) })
}

func (r *run) reviveProgram(h *host) {
	r.startProgram(h)
	r.note("the program on %s is back", h)
}

func (r *run) killProgram(h *host) {
	r.note("the program on %s dies", h)
	h.program.Close()
	h.program = nil
	r.must(os.Remove(h.file("program.pid")))
}
