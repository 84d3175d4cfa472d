package random

import (
	"io"
	"log"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// The program is what clients come for: it tells them the name of its host. It is a listener of the test or, with the
// features process and unit, a service of systemd.

// programUnit and followerUnit are the names of the services, and the first argument with which they run the test's binary.
const (
	programUnit  = "program.service"
	followerUnit = "follower.service"
)

// pidFile exists while the program listens.
const pidFile = "program.pid"

func TestMain(m *testing.M) {
	services := map[string]func(dir string) error{programUnit: runProgram, followerUnit: runFollower}
	if len(os.Args) != 3 || services[os.Args[1]] == nil {
		m.Run()
	} else if err := services[os.Args[1]](os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

// runProgram serves until it is killed. SIGUSR1 makes it close its port, and SIGUSR2 move it to the loopback address or back.
func runProgram(dir string) error {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1, syscall.SIGUSR2)
	address, other := ":80", "127.0.0.1:80"
	listener, err := listenIn(dir, address)
	if err != nil {
		return err
	}
	err = notifyReady()
	for err == nil {
		got := <-signals
		if err = listener.Close(); err == nil && got == syscall.SIGUSR2 {
			address, other = other, address
			listener, err = listenIn(dir, address)
		}
	}
	return err
}

// listenIn serves for the host with that directory. If the host has a follower, the main VIP needs that too.
func listenIn(dir, address string) (net.Listener, error) {
	listener, err := net.Listen("tcp4", address)
	if err != nil {
		return nil, err
	}
	go lab.Accept(listener, func(conn net.Conn) {
		needsFollower := conn.LocalAddr().String() == mainVIP+":80" && exists(filepath.Join(dir, lockFile))
		if !needsFollower || followerIn(dir) != 0 {
			_, _ = io.WriteString(conn, filepath.Base(dir))
		}
	})
	return listener, os.WriteFile(filepath.Join(dir, pidFile), nil, 0o600)
}

func programIsService(r *run) bool { return r.has("process") || r.has("unit") }

func (r *run) startProgram(h *host) {
	if programIsService(r) {
		r.must(os.RemoveAll(h.file(pidFile)))
		r.systemctl(h, "start", programUnit)
		r.awaitProgram(h)
	} else {
		r.network.Do(h.ns, func() (err error) {
			h.listener, err = listenIn(h.dir, ":80")
			return err
		})
	}
	h.programUp = true
}

func (r *run) awaitProgram(h *host) {
	r.await("the program listens on "+h.name, 10*time.Millisecond, func() bool { return exists(h.file(pidFile)) })
}

func (r *run) reviveProgram(h *host) {
	if r.has("init-script") { // the unit may still be active
		r.systemctl(h, "stop", programUnit)
	}
	r.startProgram(h)
	r.note("the program on %s is back", h)
}

// killProgram ends the program for good.
func (r *run) killProgram(h *host) {
	if !programIsService(r) || r.has("auto-restart") || r.rand.IntN(2) == 0 {
		r.stopProgram(h)
	} else {
		r.crashProgram(h)
	}
}

func (r *run) stopProgram(h *host) {
	r.note("the program on %s stops", h)
	r.must(os.Remove(h.file(pidFile)))
	if programIsService(r) {
		r.systemctl(h, "stop", programUnit)
	} else {
		h.listener.Close()
	}
	h.programUp = false
}

// crashProgram kills the service. With the feature auto-restart, it returns when systemd has started it again.
func (r *run) crashProgram(h *host) {
	if r.has("init-script") { // a new agent could not tell an earlier end from a script that has done its work
		file, err := os.Stat(h.file(pidFile))
		r.must(err)
		r.sleep(earlyTime - time.Since(file.ModTime()))
	}
	r.note("the program on %s crashes", h)
	r.must(os.Remove(h.file(pidFile)))
	r.systemctl(h, "kill", "--signal=KILL", programUnit)
	h.programUp = false
	if r.has("auto-restart") {
		r.awaitProgram(h)
		h.programUp = true
		r.note("systemd has restarted the program on %s", h)
	}
}
