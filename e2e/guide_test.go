package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestGuideShowsRealOutput sets up the guide's pair with the guide's commands, and compares its configuration and its
// status with what the pages show.
func TestGuideShowsRealOutput(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	l := newLab(t, named("lb1", "lb2"), routed, urgent)
	lb1, lb2 := l.nodes[0], l.nodes[1]
	lb1.daemon(guideProgram)
	instructions := fileText(t, "../docs/haproxy.md")
	noBus := "DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + l.dir + "/none" // keeps setup from asking this machine's systemd
	for _, n := range l.nodes {
		etc := n.dir + ".etc"
		file := etc + "/config.yaml"
		line := regexp.MustCompile(`(echo \S+ \| )?ipvs-ha (setup --.*)`).FindStringSubmatch(instructions)
		instructions = l.runIn(n.ns, "sh", "-c", fmt.Sprintf("%s%s %s %s --node %s --config %s", line[1], noBus, n.binary(), line[2], n.name, file))
		config := fileText(t, file) + "\n"
		if written := strings.ReplaceAll(config, etc, "/etc/ipvs-ha"); n == lb1 && written != l.blocks("../docs/haproxy.md", "yaml")[0] {
			t.Errorf("haproxy.md does not show the file that setup writes:\n%s", written)
		}
		// The lab has no systemd, and a busy machine must not move the VIP.
		config = strings.Replace(config, "unit: haproxy.service, at_once: true, on_crash: move", "process: "+guideProgram, 1)
		config = strings.Replace(config, "cluster:\n", "cluster:\n  "+strings.TrimPrefix(unhurried, ", ")+"\n", 1)
		must(t, os.WriteFile(file, fmt.Appendf(nil, "%sdata_dir: %s\napi: {socket: %s}\n", config, n.dir, n.socket), 0o644))
		n.cmd = exec.Command(n.binary(), "agent", "--config", file)
		n.runLogged()
	}
	for _, n := range l.nodes {
		l.await("a whole pair", n.paired)
	}
	lb2.awaitGuide("haproxy.md", "transfer lb1")
	lb1.kill(syscall.SIGKILL)
	l.net().Cable(lb1.ns, false)
	lb2.awaitGuide("pairs.md")
}

// guideProgram stands in for haproxy, which other labs may track.
const guideProgram = "guide-haproxy"

// awaitGuide repeats the commands until status prints the page's first block of text.
func (n *node) awaitGuide(page string, commands ...string) {
	n.lab.t.Helper()
	shown := n.lab.blocks(path.Join("../docs", page), "text")[0]
	n.lab.await("status as in "+page, func() error {
		for _, command := range commands {
			n.ha(strings.Fields(command)...)
		}
		out, _ := n.ha("status")
		return unless(steadyText(out) == steadyText(shown), "the page has\n%s\nstatus prints\n%s", steadyText(shown), steadyText(out))
	})
}

// steadyText masks what differs from run to run in the output of status.
func steadyText(status string) string {
	for _, mask := range [][2]string{
		{` +`, " "},
		{`process ` + guideProgram, "unit haproxy.service"},
		{`\b\d+ (s|min|h)\b`, "AGE"},
		{`revision \d+`, "REVISION"},
		{`(?m)^(secret of .*: )[0-9a-f]{16}$`, "${1}FINGERPRINT"},
		{`(yes|no) \d+ \S+`, "$1 REVISION SYNC"}, // the machine may have IPVS
		{`(?m)^(lb\d \w+ (?:yes|no) .*) \S+$`, "$1 VERSION"},
		{`lb1 has been serving.*(\nlast move.*)?`, "lb1 has been serving"}, // either director may have served first
		// Notes depend on the machine, such as those about its memory or its late timers.
		{`OK apart from \d+ notes?`, "all is well"},
		{`; \d+ notes?|\nnote: .*\n( .*\n)?`, ""},
	} {
		status = regexp.MustCompile(mask[0]).ReplaceAllString(status, mask[1])
	}
	return status
}
