package random

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab/systemd"
)

// needsSystemd reports whether each director has a real systemd.
func needsSystemd(r *run) bool { return programIsService(r) || r.has("owner-only") }

func (h *host) systemd() systemd.Dir { return systemd.Dir(h.file("run/systemd")) }

// mountCgroups relies on the test's fresh /sys.
var mountCgroups = sync.OnceValue(func() error { return syscall.Mount("cgroup2", systemd.Cgroups, "cgroup2", 0, "") })

func (r *run) startSystemd(h *host) {
	r.must(mountCgroups())
	h.manager = systemd.Start(r.network, h.ns, h.systemd(), h.file("systemd.log"))
	r.installUnit(h, programUnit)
	if !h.unitRemoved {
		r.installUnit(h, followerUnit)
	}
}

func (r *run) systemctl(h *host, args ...string) {
	if out, err := h.systemd().Command(args...).CombinedOutput(); err != nil {
		r.must(fmt.Errorf("systemctl %v on %s: %w: %s", args, h, err, out))
	}
}

// processName is unique, because all hosts of all clusters see each other's processes.
func (r *run) processName(h *host, unit string) string {
	return unit[:1] + h.name + "-" + strings.TrimPrefix(filepath.Base(r.dir), "random")
}

func tracksUnit(r *run) bool { return r.has("unit") || r.has("follower-unit") }

func (r *run) installUnit(h *host, unit string) {
	binary := h.file(r.processName(h, unit))
	if !exists(binary) {
		r.must(os.Symlink(fmt.Sprintf("/proc/%d/exe", os.Getpid()), binary))
	}
	command := fmt.Sprint(binary, " ", unit, " ", h.dir)
	lines := []string{"[Service]", "StandardOutput=append:" + h.file(unit+".log")}
	tracked := r.has("unit")
	if unit == followerUnit {
		tracked = r.has("follower-unit")
		lines = append(lines, fmt.Sprintf("ExecStartPre=/bin/sh -c 'if [ -e %s ]; then : >%s; exit 1; fi; rm -f %[2]s'", h.file(brokenFile), h.file(failedFile)))
	}
	if tracked && r.has("init-script") { // as systemd generates it, so it stays active without its process
		lines = append(lines, "Type=forking", "GuessMainPID=no", "RemainAfterExit=yes", "ExecStart="+systemd.Hurried+"/bin/sh -c '"+command+" &'")
	} else {
		lines = append(lines, "Type=notify", "ExecStart="+systemd.Hurried+command)
	}
	if r.has("auto-restart") {
		lines = append(lines, "Restart=on-failure")
	}
	if unit == programUnit { // the test restarts it more often than systemd allows
		lines = append(lines, "[Unit]", "StartLimitIntervalSec=0")
	}
	r.write(h.systemd().UnitFile(unit), strings.Join(lines, "\n")+"\n")
}

// unitEntry returns the entry of track for a unit.
func (r *run) unitEntry(unit string) object {
	entry := object{"unit": unit}
	if r.has("at-once") {
		entry["at_once"] = true
	}
	if r.has("on-crash") {
		entry["on_crash"] = "move"
	}
	return entry
}

// notifyReady tells systemd that a service has started, if it waits for that.
func notifyReady() error {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte("READY=1"))
	return err
}
