package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestEveryCommandHasAGroup(t *testing.T) {
	for _, c := range newRoot(unlinked).Commands() {
		if c.GroupID == "" && !c.Hidden {
			t.Errorf("%s is not in helpGroups", c.Name())
		}
	}
	help := newCLI(t).must("", "--help")
	if !regexp.MustCompile(`^(.*\n){1,10}Everyday commands:\n  status .*\n(  .*\n){11}\nGetting started:\n  setup (?s:.*)Exit status:`).MatchString(help) {
		t.Errorf("want a dozen commands on the first screen, then setup, and the exit statuses last:\n%s", help)
	}
}

func TestLikelyWords(t *testing.T) {
	c := newCLI(t)
	c.must(smallTable, "apply", "-f", "-")
	c.want("server list", c.must("", "destination", "list"), c.must("", "server", "list"))
	for line, meant := range map[string]string{
		"failover": "transfer", "failover --to d2": "transfer", "logs": "events", "servers list": "destination",
		"server rm web 10.9.0.21": "delete", "server disable 10.9.0.21": "drain", "service update web": "set",
	} {
		c.step(line, exitUsage, "did you mean "+meant+"?")
	}
}

func TestHelpShowsSwitchesWithoutValues(t *testing.T) {
	if help := newCLI(t).must("", "status", "--help"); !strings.Contains(help, " --check ") || strings.Contains(help, "true|false") {
		t.Errorf("the help of status:\n%s", help)
	}
}

// shellWords matches the words of an example, and the characters that end a command.
var shellWords = regexp.MustCompile(`"[^"]*"|'[^']*'|[|<>#;&]|[^\s|<>;&]+`)

// exampleCommands returns the arguments of each ipvs-ha command in text.
func exampleCommands(text string) (commands [][]string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
		inside := false
		for _, word := range shellWords.FindAllString(line, -1) {
			if word == "#" {
				break
			}
			switch {
			case strings.Contains("|<>;&", word):
				inside = false
			case inside:
				commands[len(commands)-1] = append(commands[len(commands)-1], strings.Trim(word, `"'`))
			case word == "ipvs-ha":
				inside, commands = true, append(commands, nil)
			}
		}
	}
	return commands
}

func TestTheFirstServiceInTheHelpUsesSNAT(t *testing.T) {
	first := regexp.MustCompile(`ipvs-ha service add tcp.*`)
	for _, args := range []string{"--help", "service add --help"} {
		help := newCLI(t).must("", strings.Fields(args)...)
		if !strings.Contains(first.FindString(help), "--snat") || !strings.Contains(help, "net.ipv4.ip_forward=1") {
			t.Errorf("%s: want --snat in the first service, and its sysctl:\n%s", args, help)
		}
	}
}

func TestExamplesParse(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		shown := c.Hidden
		for _, args := range exampleCommands(c.Example) {
			found, rest, err := newRoot(unlinked).Find(args)
			if err == nil && !found.DisableFlagParsing {
				if err = found.ParseFlags(rest); err == nil {
					err = found.ValidateArgs(found.Flags().Args())
				}
			}
			if err != nil {
				t.Errorf("%s: example %q: %v", c.CommandPath(), args, err)
			}
			shown = shown || strings.HasPrefix(found.CommandPath()+" ", c.CommandPath()+" ")
		}
		if !shown {
			t.Errorf("%s has no example of itself", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(newRoot(unlinked))
}
