package cli

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// openTerminal returns the two ends of a pseudo-terminal.
func openTerminal(t *testing.T) (person, terminal *os.File) {
	t.Helper()
	person, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { person.Close() })
	number, err := unix.IoctlGetInt(int(person.Fd()), unix.TIOCGPTN)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetPointerInt(int(person.Fd()), unix.TIOCSPTLCK, 0); err != nil {
		t.Fatal(err)
	}
	terminal, err = os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	return person, terminal
}

// ctrlC is an answer that interrupts the command.
const ctrlC = "\x03"

// endOfOutput follows a command's output. Closing the terminal would not end it while a read of an interrupted
// question still blocks.
const endOfOutput = "\x00"

// onTerminal runs a command on a terminal, with one answer for each question. It returns the output
// and the exit status.
func (c *cli) onTerminal(answers []func() string, args ...string) (screen string, code int) {
	c.t.Helper()
	person, terminal := openTerminal(c.t)
	ctx, interrupt := context.WithCancel(c.t.Context())
	defer interrupt()
	shown := make(chan string, 1)
	go func() {
		var text strings.Builder
		defer func() { shown <- text.String() }()
		for buffer := make([]byte, 4096); ; {
			n, err := person.Read(buffer)
			output, ended := strings.CutSuffix(string(buffer[:n]), endOfOutput)
			text.WriteString(output)
			if err != nil || ended {
				return
			}
			if !strings.HasSuffix(text.String(), "[y/N] ") && !strings.HasSuffix(text.String(), "]: ") {
				continue
			}
			answer := ctrlC
			if len(answers) > 0 {
				answer, answers = answers[0](), answers[1:]
			}
			if answer == ctrlC {
				interrupt()
			} else if _, err := person.WriteString(answer); err != nil {
				return
			}
		}
	}()
	code = run(ctx, unlinked, args, terminal, terminal, terminal)
	defer terminal.Close()
	if _, err := terminal.WriteString(endOfOutput); err != nil {
		c.t.Fatal(err)
	}
	return strings.ReplaceAll(<-shown, "\r\n", "\n"), code
}

func say(text string) func() string { return func() string { return text } }

// manyServices is a table file with services fwmark://FROM to fwmark://TO, each with one
// destination.
func manyServices(from, to int) string {
	text := "services:\n"
	for i := from; i <= to; i++ {
		text += fmt.Sprintf("  - {service: fwmark://%d, destinations: [{address: \"10.9.0.21:80\"}]}\n", i)
	}
	return text
}

func (c *cli) file(text string) string {
	c.t.Helper()
	path := c.t.TempDir() + "/table.yaml"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

func TestApplyAsks(t *testing.T) {
	for _, tt := range []struct {
		name, answer string
		applied      bool
	}{
		{"yes", "y\n", true},
		{"the word", "Yes\n", true},
		{"no", "n\n", false},
		{"return", "\n", false},
		{"another command, pasted", "ipvs-ha status\n", false},
		{"end of the input", "\x04", false},
		{"interrupt", ctrlC, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCLI(t)
			c.must(manyServices(1, 12), "apply", "-f", "-")
			before := c.agent.table
			screen, code := c.onTerminal([]func() string{say(tt.answer)}, "apply", "-f", c.file("services: []\n"))
			for _, want := range []string{"-  - service: fwmark://12\n", "revision 1: 0 services added, 0 changed, 12 deleted\nThis removes 12 of 12 services. Apply? [y/N] "} {
				if !strings.Contains(screen, want) {
					t.Errorf("the screen lacks %q:\n%s", want, screen)
				}
			}
			if tt.applied {
				if code != exitOK || c.agent.table.Len() != 0 || !strings.HasSuffix(screen, "\nrevision 2: 0 services added, 0 changed, 12 deleted\n") {
					t.Errorf("exit %d, %d services, screen:\n%s", code, c.agent.table.Len(), screen)
				}
				return
			}
			if code != exitFailed || !c.agent.table.Equal(before) || len(c.agent.writes) != 1 || !strings.HasSuffix(screen, "\nipvs-ha: nothing was changed\n") {
				t.Errorf("exit %d, %d writes, screen:\n%s", code, len(c.agent.writes), screen)
			}
		})
	}
}

// TestApplyDoesNotAsk checks the cases in which no confirmation is needed, is already given, or is
// not possible.
func TestApplyDoesNotAsk(t *testing.T) {
	c := newCLI(t)
	last := func() string { return allowance(c.agent.writes[len(c.agent.writes)-1].AllowDeletes) }
	small, none := c.file(manyServices(1, 12)), c.file("services: []\n")
	for _, step := range []struct {
		what   string
		args   []string
		code   int
		says   string
		allows string
	}{
		{"the first table", []string{"-f", small}, exitOK, "revision 1: 12 services added, 0 changed, 0 deleted\n", "0"},
		{"no change", []string{"-f", small}, exitOK, "no change: revision 1\n", "0"},
		{"more than is allowed", []string{"-f", none, "--allow-deletes", "11"}, exitFailed, "ipvs-ha: 12 services would be lost\n", "11"},
		{"an old revision", []string{"-f", none, "--if-revision", "7"}, exitFailed, "ipvs-ha: the table is at another revision\n", "12"},
		{"a wrong flag", []string{"-f", none, "--wait", "some"}, exitUsage, "ipvs-ha: --wait \"some\": must be all, leader or none\nrun the command with --help to see its usage\n", "12"},
		{"--yes and --allow-deletes", []string{"-f", none, "--yes", "--allow-deletes", "12"}, exitOK, "revision 2: 0 services added, 0 changed, 12 deleted\n", "12"},
		{"--yes", []string{"-f", small, "--yes"}, exitOK, "revision 3: 12 services added, 0 changed, 0 deleted\n", "the standard"},
	} {
		screen, code := c.onTerminal(nil, append([]string{"apply"}, step.args...)...)
		c.want(step.what, step.says, screen)
		if code != step.code || last() != step.allows {
			t.Errorf("%s: exit %d, want %d; it allowed %s, want %s", step.what, code, step.code, last(), step.allows)
		}
	}
	c.must("services: []\n", "apply", "-f", "-") // the agent decides
	if last() != "the standard" {
		t.Errorf("without a terminal it allowed %s", last())
	}
}

func allowance(allowed *int) string {
	if allowed == nil {
		return "the standard"
	}
	return fmt.Sprint(*allowed)
}

// TestApplyMeetsOtherWriters checks that apply commits the plan that it has shown, or asks again.
func TestApplyMeetsOtherWriters(t *testing.T) {
	c := newCLI(t)
	c.must(manyServices(1, 5), "apply", "-f", "-")
	c.agent.races = 2 // other writers change the table, but the plan stays the same
	screen, code := c.onTerminal([]func() string{say("y\n")}, "apply", "-f", c.file(manyServices(1, 4)))
	if code != exitOK || strings.Count(screen, "[y/N]") != 1 || c.agent.table.Len() != 4 {
		t.Errorf("exit %d, %d services, screen:\n%s", code, c.agent.table.Len(), screen)
	}
	somebodyAdds := func() string {
		key := ipvs.ServiceMarked(ipvs.IPv4, 99)
		next, err := c.agent.table.Apply(ipvs.Change{Op: ipvs.AddService, Key: key, Service: &ipvs.Service{Key: key}})
		if err != nil {
			t.Error(err)
		}
		c.agent.table = next
		c.agent.revision++
		return "y\n"
	}
	screen, code = c.onTerminal([]func() string{somebodyAdds, say("n\n")}, "apply", "-f", c.file(manyServices(1, 3)))
	_, second, asked := strings.Cut(screen, "Another change to the table was committed first. The new plan is:\n")
	if code != exitFailed || !asked || !strings.Contains(second, "-  - service: fwmark://99\n") || c.agent.table.Len() != 5 {
		t.Errorf("exit %d, %d services, screen:\n%s", code, c.agent.table.Len(), screen)
	}
}

func TestLongPlanIsCut(t *testing.T) {
	text := strings.Repeat("line\n", 12)
	if got := session.FirstLines(text, 12); got != text {
		t.Errorf("a text of the limit is cut:\n%s", got)
	}
	if got, want := session.FirstLines(text, 2), "line\nline\n... and 10 more lines; to see all, run: ipvs-ha plan\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
