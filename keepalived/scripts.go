package keepalived

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	comment = regexp.MustCompile(`(?m)(^|\s)#.*`)
	// stopping matches a command that stops programs. One of its groups has their names.
	stopping = regexp.MustCompile(`\b(?:(?:systemctl|docker|podman|supervisorctl)(?: +-\S+)* +stop|(?:killall|pkill)(?: +-(?:9|f|x|q|TERM|KILL))*)((?: +[\w'"][\w@.'"-]*)+)|(?:\bservice +|/init\.d/)([\w@.-]+) +stop\b`)
	// cloudMove matches a request to a provider to move an address or a route.
	cloudMove = regexp.MustCompile(`(?i)associate.address|assign.(private.)?ip|replace.route|/(floating|reserved|elastic|failover).?ips?/|floating ip set|\b(gcloud compute|az network|hcloud|doctl)\b`)
)

// maxScripts limits the files that scriptText reads.
const maxScripts = 200

// scriptText returns a command and the scripts that it names, if they are on this host. The text only chooses notes, so that a
// file gives the same configurations everywhere.
func (c *converter) scriptText(args []string) string {
	text := strings.Join(args, " ")
	disk, onHost := c.files.(Disk)
	for _, name := range args[:min(len(args), 2)] { // the first may be an interpreter
		if onHost && path.IsAbs(name) && c.scriptsRead < maxScripts {
			c.scriptsRead++
			text += "\n" + comment.ReplaceAllString(disk.script(name), "")
		}
	}
	return text
}

// noteEffects notes the notify scripts that need more than a hook. What it does not find may still be in a script that it
// cannot see, so it then gives the advice with a condition.
func (c *converter) noteEffects(s *statement, args []string) {
	const (
		attach = "give that job to vip.attach, which verifies and repeats it, and use a witness; see docs/reference/clouds.md"
		follow = "add owner_only: true to its entry in track, or no standby is ever eligible, and replace standby_first: false with wait_for_standby: 10s; see docs/follow.md"
	)
	text, keyword := c.scriptText(args), s.Keyword()
	promotes := keyword == "notify" || keyword == "notify_master"
	if found := cloudMove.FindString(text); promotes && found != "" {
		c.notes.add(Todo, s.Line, keyword, "the command seems to move an address in a cloud (%s), and status would not know where that address is: %s", found, attach)
	} else if promotes {
		c.notes.add(Differs, s.Line, "notify", "if a script moves an address in a cloud, %s", attach)
	}
	demotes := keyword == "notify" || keyword == "notify_backup"
	if program := c.stoppedAndTracked(text); demotes && program != "" {
		c.notes.add(Todo, s.Line, keyword, "the command stops %s, which is also tracked. If it runs only beside the VIPs, %s", program, follow)
	} else if promotes && len(c.trackedWords) > 0 {
		c.notes.add(Differs, s.Line, "notify", "if the scripts run a tracked program only beside the VIPs, %s", follow)
	}
}

// stoppedAndTracked returns a program that text stops and a tracked check mentions, or "".
func (c *converter) stoppedAndTracked(text string) string {
	for _, found := range stopping.FindAllStringSubmatch(text, -1) {
		names := wordsOf(cmp.Or(found[1], found[2]))
		// Most checks mention keepalived, because they lie in its directory.
		at := slices.IndexFunc(names, func(name string) bool { return c.trackedWords[name] && name != "keepalived" })
		if at >= 0 {
			return names[at]
		}
	}
	return ""
}

// mention records the words of a tracked script or process.
func (c *converter) mention(text string) {
	for _, word := range wordsOf(text) {
		c.trackedWords[word] = true
	}
}

var programName = regexp.MustCompile(`[a-zA-Z][a-zA-Z0-9-]+`)

// wordsOf returns the possible names of programs, such as haproxy in /etc/check_haproxy.sh or haproxy.service.
func wordsOf(text string) []string {
	return programName.FindAllString(strings.ReplaceAll(text, ".service", ""), -1)
}
