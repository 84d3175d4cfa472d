package track

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/godbus/dbus/v5"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/testenv"
)

// bus starts a message bus that takes the place of the host's, and returns a connection to it.
func bus(t *testing.T) *dbus.Conn {
	t.Helper()
	program := testenv.Program(t, "dbus-daemon")
	dir := t.TempDir()
	config := filepath.Join(dir, "bus.conf")
	if err := os.WriteFile(config, fmt.Appendf(nil, `<busconfig><type>system</type><listen>unix:path=%s/bus</listen>
<policy context="default"><allow user="*"/><allow own="*"/><allow send_destination="*"/><allow send_requested_reply="true"/><allow receive_sender="*"/><allow receive_requested_reply="true"/></policy></busconfig>`, dir), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(program, "--config-file="+config, "--nofork", "--print-address")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	address, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", strings.TrimSpace(address))
	conn, err := dbus.ConnectSystemBus()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// fakeSystemd has one unit, at the path /unit.
type fakeSystemd struct {
	mu    sync.Mutex
	state string
}

// Subscribe is a method of the manager.
func (*fakeSystemd) Subscribe() *dbus.Error { return nil }

// LoadUnit is a method of the manager.
func (*fakeSystemd) LoadUnit(name string) (dbus.ObjectPath, *dbus.Error) {
	if name != "haproxy.service" {
		return "", dbus.MakeFailedError(fmt.Errorf("no unit %s", name))
	}
	return "/unit", nil
}

// Get is a method of the unit.
func (s *fakeSystemd) Get(iface, property string) (dbus.Variant, *dbus.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if iface != systemdUnit || property != "ActiveState" {
		return dbus.Variant{}, dbus.MakeFailedError(fmt.Errorf("no property %s.%s", iface, property))
	}
	return dbus.MakeVariant(s.state), nil
}

// TestUnit checks that a stopped unit is noticed at once, and that the bus may restart.
func TestUnit(t *testing.T) {
	wake := notify.NewPing()
	u := newLooker(Object{Unit: "haproxy.service"}, wake)
	defer u.close()
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", "unix:path="+filepath.Join(t.TempDir(), "none"))
	if _, err := u.look(t.Context()); err == nil {
		t.Error("a state without a bus")
	}
	conn := bus(t)
	s := &fakeSystemd{state: "active"}
	for path, iface := range map[dbus.ObjectPath]string{systemdPath: systemdManager, "/unit": dbusProperties} {
		if err := conn.Export(s, path, iface); err != nil {
			t.Fatal(err)
		}
	}
	if reply, err := conn.RequestName(systemd, 0); err != nil || reply != dbus.RequestNameReplyPrimaryOwner {
		t.Fatal(reply, err)
	}
	for _, step := range []struct{ state, want string }{{"active", ""}, {"reloading", ""}, {"failed", "unit haproxy.service is failed"}, {"active", ""}} {
		s.mu.Lock()
		changed := s.state != step.state
		s.state = step.state
		s.mu.Unlock()
		if changed {
			if err := conn.Emit("/unit", dbusProperties+"."+propertiesSignal, systemdUnit, map[string]dbus.Variant{}, []string{"ActiveState"}); err != nil {
				t.Fatal(err)
			}
			<-wake
		}
		if got, err := u.look(t.Context()); got != step.want || err != nil {
			t.Errorf("%s: %q, %v, want %q", step.state, got, err, step.want)
		}
	}
}
