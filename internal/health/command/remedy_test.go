package command

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"golang.org/x/sys/unix"
)

func TestRemedy(t *testing.T) {
	for _, limited := range []bool{true, false} {
		c, _ := newClient(t, func(c *Checker) { c.limited = limited })
		for i, step := range []struct {
			name, hook, script string
			advised            bool
		}{
			{"undefined", "standby", "", false},
			{"gone", "standby", "", false},
			{"sh", "standby", "exit 1", true},
			{"sh", "standby", "exit 0", false},
			{"sh", "standby", "exit 1", false},
			{"sh", "standby", "echo starting; echo x: Permission denied; exit 1", true},
			{"sh", "standby", "echo x: Read-only file system; exit 1", true},
			{"sh", "active", "exit 1", true},
		} {
			remedy := Remedy(c.Tell(t.Context(), step.name, []string{step.script}, []string{"IPVS_HA_STATE=" + step.hook}))
			if strings.Contains(remedy, "ipvs-ha checker privileges root") != (step.advised && limited) {
				t.Errorf("limited: %t, step %d: remedy %q", limited, i, remedy)
			}
		}
	}
}

// advises runs a check once in a limited checker, and reports whether its failure gets the advice.
func advises(t *testing.T, command ...string) bool {
	t.Helper()
	c, stop := newClient(t, func(c *Checker) { c.limited, c.commands["check"] = true, command })
	defer stop()

	_, err := c.Run(t.Context(), "check", nil, server)
	if err == nil {
		t.Fatalf("%q has passed", command)
	}
	return Remedy(err) != ""
}

func TestRemedyFollowsTheComplaint(t *testing.T) {
	for output, want := range map[string]bool{
		"": false,
		"ERROR 2026 (HY000): TLS/SSL error: SSL is required, but the server does not support it": false,
		"ERROR 1045 (28000): Access denied for user 'root'@'10.9.0.11' (using password: YES)":    false,
		"curl: (7) Failed to connect to 10.9.0.21 port 80: Connection refused":                   false,
		"404 for http://10.9.0.21/home/index.html":                                               false,
		"check: 2: mariadb: not found":                                                           false,
		"monitor@10.9.0.21: Permission denied (publickey,password).":                             false,
		"ERROR:  permission denied for table health":                                             false,

		"cat: /etc/shadow: Permission denied":                                                   true,
		"open /etc/key: permission denied":                                                      true,
		"Load key \"/etc/key\": Permission denied\nx@10.9.0.21: Permission denied (publickey).": true,
		"ping: socket: Operation not permitted":                                                 true,
		"Failed to start haproxy.service: Access denied":                                        true,
		"Failed to start haproxy.service: Interactive authentication required.":                 true,
		`sudo: The "no new privileges" flag is set, which prevents sudo from running as root.`:  true,
		"This script must be run as root":                                                       true,
		"Can't connect to local server through socket '/tmp/mysql.sock' (2)":                    true,
	} {
		// In a file, the text is neither part of the command nor masked as its argument.
		path := t.TempDir() + "/output"
		if err := os.WriteFile(path, []byte(output), 0o600); err != nil {
			t.Fatal(err)
		}

		if got := advises(t, "/bin/sh", "-c", `cat "/.`+path+`"; exit 1`); got != want {
			t.Errorf("%q: advice: %t", output, got)
		}
	}
}

func TestRemedyFollowsWhatACheckUses(t *testing.T) {
	for line, want := range map[string]bool{
		"curl -sf http://10.9.0.21/tmp/ps":       false,
		"redis-cli ping":                         false,
		"systemctl is-active --quiet haproxy":    false,
		"# pidof haproxy; ps ax; cat /root/x":    false,
		"pidof haproxy":                          true,
		"if ! /usr/bin/pgrep -x nginx; then :;":  true,
		`[ "$(ps -C nginx --no-header)" ]`:       true,
		"kill -0 $(cat /run/x.pid) 2>/dev/null":  true,
		"test -e /tmp/ready":                     true,
		"systemctl -q restart nginx 2>/dev/null": true,
		"ping -c 1 10.9.0.1 >/dev/null 2>&1":     !mayPing(),
	} {
		// The line is only read, so that the result does not depend on this host's programs.
		script := "exit 1\n" + line + "\n"
		if got := advises(t, "/bin/sh", "-c", script); got != want {
			t.Errorf("%q as an argument: advice: %t", line, got)
		}

		// Without "/.", the script itself would be in a hidden place.
		path := "/." + t.TempDir() + "/check"
		if err := os.WriteFile(path, []byte(script), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := advises(t, "/bin/sh", path); got != want {
			t.Errorf("%q in a script: advice: %t", line, got)
		}
	}

	if advises(t, "/bin/sh", "-c", "echo the server is down; exit 1; curl -o /tmp/page") {
		t.Error("a file in /tmp counts for more than the output")
	}
	if !advises(t, "/bin/sh", "-c", "echo haproxy is down; exit 1; pidof haproxy") {
		t.Error("no advice for a script that reports a hidden process as missing")
	}
	if !advises(t, "/root/no/such/check") {
		t.Error("no advice for a program in a hidden place")
	}
}

func TestUnreadableFileHinders(t *testing.T) {
	path := "/." + t.TempDir() + "/mysql.cnf"
	if err := os.WriteFile(path, nil, 0); err != nil {
		t.Fatal(err)
	}

	// Root reads everything, so this thread becomes nobody. It ends with the test, because it stays locked.
	runtime.LockOSThread()
	const nobody, keep = 65534, ^uintptr(0)
	if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, nobody, keep, keep); errno != 0 && os.Getuid() == 0 {
		t.Skipf("cannot leave root: %v", errno)
	}

	if !hindered([]string{"/nowhere"}, "Could not open required defaults file: "+path) {
		t.Error("a file in the output does not count")
	}
	if !hindered([]string{"/nowhere", "-qs", "ready", path}, "") {
		t.Error("the file of a silent command does not count")
	}
	if hindered([]string{"/nowhere"}, "cannot open /nowhere/mysql.cnf") {
		t.Error("a missing file counts")
	}
}

func TestOutputAfterTimeout(t *testing.T) {
	c, _ := newClient(t, func(c *Checker) {
		c.limited, c.commands["slow"] = true, []string{"/bin/sh", "-c", `echo; echo "asking with $0"; sleep 1000`, "hunter2secret"}
	})
	var got string
	for limit := 50 * time.Millisecond; limit < 30*time.Second; limit *= 2 { // until the script gets that far
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		_, err := c.Run(ctx, "slow", nil, server)
		cancel()
		if got = WithOutput("late", err); got == "late" {
			continue
		}
		if !errors.Is(err, context.DeadlineExceeded) || Remedy(err) != "" {
			t.Errorf("%v is no timeout, or is blamed on missing rights", err)
		}
		break
	}
	if want := `late: "asking with ***"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOlderAgentGetsOneOutcome(t *testing.T) {
	c, _ := newClient(t)
	response, err := c.post(t.Context(), "run", request{Run: "sh", Args: []string{"echo no; exit 3"}})
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	var end outcome
	if err = errors.Join(err, json.Unmarshal(text, &end)); err != nil || end.Status != 3 {
		t.Errorf("%s: %v", text, err)
	}
}

func TestDaemonDetachesAfterItsScriptHasEnded(t *testing.T) {
	const script = `(sleep 0.3; : >"$0"; exec setsid true) >/dev/null 2>&1 &`
	c, _ := newClient(t, func(c *Checker) { c.detach = time.Minute })
	mark := t.TempDir() + "/mark"
	if err := c.Tell(t.Context(), "sh", []string{script, mark}, nil); err != nil || os.Remove(mark) != nil {
		t.Errorf("the script's child got no time: %v", err)
	}

	body, _ := json.Marshal(Will{Names: []string{"sh"}, Args: []string{script, mark}, Timeout: time.Minute})
	killed := io.MultiReader(bytes.NewReader(body), iotest.ErrReader(io.ErrUnexpectedEOF))
	checker := NewChecker(map[string][]string{"sh": {"/bin/sh", "-c"}}, slog.New(slog.DiscardHandler))
	checker.detach = time.Minute
	checker.keepWill(t.Context(), httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/will", killed))
	if os.Remove(mark) != nil {
		t.Error("the child of a will got no time")
	}
}
