package health

import (
	"crypto/hmac"
	"crypto/md5"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// recipes parses the examples of the manual's page, and returns their checks and commands by name.
func recipes(t *testing.T) (page string, checks map[string]ipvs.Check, commands map[string][]string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/reference/server-checks.md")
	if err != nil {
		t.Fatal(err)
	}
	page, checks, commands = string(text), map[string]ipvs.Check{}, map[string][]string{}
	for _, match := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(page, -1) {
		block := match[1]
		if strings.Contains(block, "commands:") {
			config, err := configs.ParseForHost([]byte(block+"cluster: {name: lb, address: 10.9.0.11, expect: 1}\n"), "recipe", "lb1")
			if err != nil {
				t.Fatalf("%s\n%v", block, err)
			}
			for name, command := range config.Checks.Commands {
				commands[name] = command
			}
			continue
		}
		if !strings.Contains(block, "services:") {
			block += "services: []\n"
		}
		doc, err := configs.ParseTable([]byte(block), "recipe")
		if err != nil {
			t.Fatalf("%s\n%v", block, err)
		}
		for _, c := range doc.Checks {
			checks[c.Name] = c
		}
	}
	return page, checks, commands
}

func TestRecipesInstallTheirCommands(t *testing.T) {
	page, checks, commands := recipes(t)
	if len(commands) == 0 {
		t.Fatal("the page has no commands")
	}
	for name, c := range checks {
		if c.Exec == nil {
			continue
		}
		if command := commands[c.Exec.Run]; len(command) == 0 || !strings.Contains(page, "install -m 755 /dev/stdin "+command[0]+" ") {
			t.Errorf("the page does not define and install the command of %s", name)
		}
	}
}

func TestLDAPRecipe(t *testing.T) {
	_, checks, _ := recipes(t)
	expect := patternOf(checks["ldap"].TCP.Expect)
	for answer, passes := range map[ipvs.Payload]bool{
		"hex:300c 020101 6107 0a0100 0400 0400":                 true,
		"hex:308400000010 020101 618400000007 0a0100 0400 0400": true,  // lengths in their long form
		"hex:300c 020101 6107 0a0130 0400 0400":                 false, // inappropriateAuthentication
		"hex:308400000010 020101 618400000007 0a0134 0400 0400": false, // unavailable
		"hex:300c 020100 7807 0a0100 0400 0400":                 false, // not the answer to a bind
	} {
		if expect.matches(payloadOf(answer)) != passes {
			t.Errorf("%s: want a match: %v", answer, passes)
		}
	}
}

func TestRADIUSRecipeIsSigned(t *testing.T) {
	_, checks, _ := recipes(t)
	for _, name := range []string{"radius", "radius-accounting"} {
		packet := payloadOf(checks[name].UDP.Send)
		head, signature := packet[:len(packet)-md5.Size], packet[len(packet)-md5.Size:]
		mac := hmac.New(md5.New, []byte("SECRET"))
		mac.Write(slices.Concat(head, make([]byte, md5.Size)))
		if !hmac.Equal(mac.Sum(nil), signature) {
			t.Errorf("%s: the Message-Authenticator is not that of the page's secret", name)
		}
	}
}
