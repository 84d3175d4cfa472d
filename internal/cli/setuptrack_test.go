package cli

import (
	"os/exec"
	"reflect"
	"strings"
	"testing"
)

func TestSetupPassesTrackOn(t *testing.T) {
	c := newCLI(t)
	_, one, out := c.setUp("--interface", "lo", "--others", "10.9.0.12", "--track", "process=haproxy",
		"--track", `[{exec: [/bin/sh, -c, "echo '$(id)'"], fall: 2}, {tcp: "10.9.0.120:80"}]`,
		"--track", "{http: 'http://10.9.0.12:8008/primary', primary: true}")
	if len(one.Track) != 4 || one.Track[0].Process != "haproxy" || one.Track[2].Address.String() != "10.9.0.120:80" ||
		one.Track[3].Address.String() != "127.0.0.1:8008" || !one.Track[3].Primary {
		t.Fatalf("first node: %+v", one.Track)
	}
	words, err := exec.Command("/bin/sh", "-c", `printf '%s\n' `+strings.Join(printed(t, out, false), " ")).Output()
	if err != nil {
		t.Fatal(err)
	}
	line := strings.Split(strings.TrimSpace(string(words)), "\n")
	if _, two, _ := c.setUp(line...); !reflect.DeepEqual(one.Track, two.Track) {
		t.Errorf("the next node tracks %+v, want %+v", two.Track, one.Track)
	}
	if _, witness, out := c.setUp(append(line, "--witness")...); len(witness.Track) > 0 || !strings.Contains(out, "a witness tracks nothing") {
		t.Errorf("the witness tracks %+v: %s", witness.Track, out)
	}
}
