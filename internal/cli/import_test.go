package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const oldConfiguration = `vrrp_instance VI_1 {
    interface eth0
    priority 101
    unicast_src_ip 10.9.0.11
    unicast_peer {
        10.9.0.12
    }
    virtual_ipaddress {
        10.9.0.100
    }
}
virtual_server 10.9.0.100 80 {
    lb_kind DR
    protocol TCP
    sorry_server 10.9.0.29 80
    real_server 10.9.0.21 80 {
        weigth 2
        TCP_CHECK {
        }
    }
}
`

// runImport runs "import keepalived", with the old configuration as standard input.
func runImport(t *testing.T, args ...string) (out, notes string, code int) {
	t.Helper()
	var outBuffer, notesBuffer bytes.Buffer
	code = run(context.Background(), unlinked, append([]string{"import", "keepalived"}, args...), strings.NewReader(oldConfiguration), &outBuffer, &notesBuffer)
	return outBuffer.String(), notesBuffer.String(), code
}

func TestImportPrintsATableThatApplyReads(t *testing.T) {
	out, notes, code := runImport(t, "-")
	if code != exitOK {
		t.Fatalf("exit %d\n%s", code, notes)
	}
	if _, err := configs.ParseTable([]byte(out), "table"); err != nil {
		t.Error(err)
	}
	for _, want := range []string{
		"standard input: 1 service, 2 destinations, 1 check, 1 VIP\n",
		"  line 1: the two hosts become a pair",
		"  line 3, priority 101: ",
		"did you mean\n    weight?\n",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("no %q in\n%s", want, notes)
		}
	}
}

func TestImportAsIpvsadm(t *testing.T) {
	out, _, _ := runImport(t, "-o", "ipvsadm", "-")
	want := "-A -t 10.9.0.100:80 -s wlc\n-a -t 10.9.0.100:80 -r 10.9.0.21:80 -g -w 1\n"
	if diff := cmp.Diff(want, out); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestImportJSON(t *testing.T) {
	out, text, _ := runImport(t, "-o", "json", "-")
	if _, err := configs.ParseTable([]byte(out), "table"); err != nil {
		t.Error(err)
	}
	var notes []struct {
		Keyword, Text, Kind string
		Line                int
	}
	if err := json.Unmarshal([]byte(text), &notes); err != nil {
		t.Fatal(err)
	}
	for _, n := range notes {
		if n.Keyword == "weigth" && n.Line == 17 && n.Text == "weigth 2" && n.Kind == "ignored" {
			return
		}
	}
	t.Errorf("no note about line 17 in\n%s", text)
}

// TestImportConfig checks that the agents accept what --config prints for them.
func TestImportConfig(t *testing.T) {
	out, _, code := runImport(t, "--config", "-")
	files := strings.Split(out, "---\n")
	if code != exitOK || len(files) != 2 || strings.Count(out, "pair: true") != 2 {
		t.Fatalf("exit %d, %d files, want the 2 of a pair:\n%s", code, len(files), out)
	}
	for _, text := range files {
		file := filepath.Join(t.TempDir(), "config.yaml")
		text = strings.Replace(text, "/etc/ipvs-ha/secret", "none", 1)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		if code := run(context.Background(), unlinked, []string{"agent", "--check", "--config", file}, nil, &b, &b); code != exitOK {
			t.Errorf("exit %d: %s\n%s", code, b.String(), text)
		}
	}
}

// TestImportIncomplete checks that a script notices what was left out, and that a terminal obeys nothing
// in the file.
func TestImportIncomplete(t *testing.T) {
	conf := oldConfiguration + "include /nonexistent/\x1b[2J.conf\n\u202eword\n"
	for _, format := range []string{"yaml", "json"} {
		var out, notes bytes.Buffer
		code := run(t.Context(), unlinked, []string{"import", "keepalived", "-o", format, "-"}, strings.NewReader(conf), &out, &notes)
		if code != exitFailed || !strings.Contains(out.String(), "10.9.0.21") || !strings.Contains(notes.String(), "the result is incomplete") {
			t.Errorf("exit %d\n%s%s", code, &out, &notes)
		}
		if strings.ContainsAny(notes.String(), "\x1b\u202e") || !strings.Contains(notes.String(), `\u202eword`) {
			t.Errorf("not escaped: %q", &notes)
		}
	}
}

func TestImportRefuses(t *testing.T) {
	for _, test := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"-o", "xml", "-"}, exitUsage, "must be yaml, json or ipvsadm"},
		{[]string{"--config", "-o", "ipvsadm", "-"}, exitUsage, "is for the table"},
		{nil, exitUsage, "FILE is missing"},
		{[]string{"/nonexistent"}, exitFailed, "no such file"},
		{[]string{os.DevNull}, exitFailed, "is this a keepalived configuration?"},
	} {
		_, notes, code := runImport(t, test.args...)
		if code != test.code || !strings.Contains(notes, test.want) {
			t.Errorf("%v: exit %d, want %d, and %q in %s", test.args, code, test.code, test.want, notes)
		}
	}
}

// TestImportIpvsadmWithoutProbeServices checks that the table has only the operator's services: the
// kernels of directors have more.
func TestImportIpvsadmWithoutProbeServices(t *testing.T) {
	rules := fmt.Sprintf("-A -f 1 -s rr\n-A -f %d -s rr -o\n", ipvs.FirstProbeMark)
	var out, notes bytes.Buffer
	code := run(t.Context(), unlinked, []string{"import", "ipvsadm", "-"}, strings.NewReader(rules), &out, &notes)
	if code != exitOK || strings.Count(out.String(), "fwmark") != 1 {
		t.Errorf("exit %d\n%s%s", code, out.String(), notes.String())
	}
	if want := "standard input: left out: services that ipvs-ha directors add themselves (1)\n"; notes.String() != want {
		t.Errorf("notes %q, want %q", notes.String(), want)
	}
}

func TestImportPrintsWhatReplacesAServiceOfTheHostItself(t *testing.T) {
	conf := strings.NewReplacer("10.9.0.21", "10.9.0.11", "sorry_server 10.9.0.29 80", "").Replace(oldConfiguration)
	for format, want := range map[string]string{
		"yaml": "\nservices: []\n\n# for each director's configuration\ntrack:\n  - {tcp: \"127.0.0.1:80\"",
		"json": `"table": "vips: [10.9.0.100]`,
	} {
		var out, notes strings.Builder
		code := run(t.Context(), unlinked, []string{"import", "keepalived", "-o", format, "-"}, strings.NewReader(conf), &out, &notes)
		if code != 0 || !strings.Contains(notes.String(), want) || !strings.Contains(out.String(), "10.9.0.11:80") {
			t.Errorf("%s: exit status %d\n%s\n%s", format, code, &out, &notes)
		}
	}
}
