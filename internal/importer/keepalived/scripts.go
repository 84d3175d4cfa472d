package keepalived

import (
	"path"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/lazy"
)

// maxScripts limits the files that the import reads as scripts.
const maxScripts = 200

// scripts are the files that commands name. What they contain only chooses notes, so that a file gives the same table and
// configurations everywhere.
type scripts struct {
	known map[string]*script // by path
	read  int
}

type script struct {
	effects
	text string // until mentionScripts has used it
}

var (
	// launcher matches programs that run another, which one of their arguments names.
	launcher = lazy.MustCompile(`^(sudo|su|runuser|env|exec|nohup|setsid|nice|ionice|timeout|flock|(ba|da|k|z|a)?sh|busybox|python[\d.]*|perl|ruby|php)$`)
	// systemProgram matches the programs of a distribution, which are no scripts of the administrator.
	systemProgram = lazy.MustCompile(`^(/usr)?/s?bin/[^/.]+$|^/etc/(rc\.d/)?init\.d/`)
)

// programsOf returns the paths of the programs that a command starts, also behind an interpreter or sudo, or in sh -c.
func programsOf(args []string) (paths []string) {
	if len(args) > 0 && path.IsAbs(args[0]) && !launcher().MatchString(path.Base(args[0])) {
		return []string{path.Clean(args[0])} // it may contain spaces
	}
	for _, command := range commandsIn(strings.Join(args, " ")) {
		launched, lock := false, false
		for word := range strings.FieldsSeq(command) {
			switch name := path.Base(word); {
			case launcher().MatchString(name):
				launched, lock = true, name == "flock"
				continue
			case path.IsAbs(word) && lock:
				lock = false
				continue
			case path.IsAbs(word):
				paths = append(paths, path.Clean(word))
			case launched && !strings.Contains(word, ">"): // an option, or its value
				continue
			}
			break
		}
	}
	return paths
}

// script returns what is known of a file. It reads and searches each only once.
func (c *converter) script(at line, name string) *script {
	if s := c.scripts.known[name]; s != nil {
		return s
	}
	s, ok := &script{}, false
	if disk, onHost := c.files.(Disk); onHost && c.scripts.read < maxScripts {
		s.text, ok = disk.script(name)
		c.scripts.read += points(1, s.text != "")
	} else if onHost {
		c.notes.add(Todo, at, "", "the import reads at most %d scripts, so it has not read this one. Check yourself whether it stops keepalived, runs ipvsadm or moves a VIP", maxScripts)
	}
	s.effects = effectsIn(s.text)
	s.unread = !ok && !systemProgram().MatchString(name)
	c.scripts.known[name] = s
	return s
}

// effectsOf returns what a command does, with the scripts that it names, if they are on this host.
func (c *converter) effectsOf(at line, args []string) effects {
	text := strings.Join(args, " ")
	e := effectsIn(text)
	for _, name := range programsOf(args) {
		if path.Base(name) != "keepalived" { // its init script can stop it, but the command says whether it does
			e.add(c.script(at, name).effects)
		}
	}
	if e.anyAddress {
		e.addresses = union(e.addresses, addressesIn(text))
	}
	return e
}

// noteTakenJobs notes what a command that stays in the configuration does in the agent's place. instead says how to give up
// the VIPs.
func (c *converter) noteTakenJobs(at line, keyword string, args []string, instead string) effects {
	e := c.effectsOf(at, args)
	if e.stopsKeepalived != "" {
		c.notes.add(Todo, at, keyword, "the script stops keepalived (%.80s), which moves no VIP here. When you switch, %s", e.stopsKeepalived, instead)
	}
	if e.runsIpvsadm != "" {
		c.notes.add(Todo, at, keyword, "the script runs %.80s, but the kernel's table and sync daemons belong to the agent, which undoes such changes. When you switch, remove those lines, and put what they set up into the table", e.runsIpvsadm)
	}
	if i := slices.IndexFunc(e.addresses, c.isVIP); i >= 0 {
		c.notes.add(Todo, at, keyword, "the script adds or deletes the VIP %s, which only the agent may do, also on lo. When you switch, remove those lines", e.addresses[i])
	}
	return e
}

// The ways to give up the VIPs without stopping anything.
const (
	byTracking = "remove that line, or the hook if it does nothing else. To give up the VIPs when a program on this host fails, track it; see docs/reference/tracking.md"
	byFailing  = "let it exit with status 1 instead"
)

// noteEffects notes the notify scripts that need more than a hook. What it does not find may still be in a script that it
// cannot see, so it then gives the advice with a condition.
func (c *converter) noteEffects(s *statement, args []string) {
	const (
		attach = "give that job to vip.attach, which verifies and repeats it, and use a witness; see docs/reference/clouds.md"
		follow = "add owner_only: true to its entry in track, or no standby is ever eligible, and replace standby_first: false with wait_for_standby: 10s; see docs/follow.md"
	)
	e, keyword := c.effectsOf(s.Line, args), s.Keyword()
	promotes := keyword == "notify" || keyword == "notify_master"
	if found := e.movesInCloud; promotes && found != "" {
		c.notes.add(Todo, s.Line, keyword, "the command seems to move an address in a cloud (%s), and status would not know where that address is: %s", found, attach)
	} else if promotes {
		c.notes.add(Differs, s.Line, "notify", "if a script moves an address in a cloud, %s", attach)
	}
	demotes := keyword == "notify" || keyword == "notify_backup"
	if program := c.stoppedAndTracked(e.stopped); demotes && program != "" {
		c.notes.add(Todo, s.Line, keyword, "the command stops %s, which is also tracked. If it runs only beside the VIPs, %s", program, follow)
	} else if promotes && len(c.trackedWords) > 0 {
		c.notes.add(Differs, s.Line, "notify", "if the scripts run a tracked program only beside the VIPs, %s", follow)
	}
}

// stoppedAndTracked returns the first of the stopped programs that a tracked check mentions, or "".
func (c *converter) stoppedAndTracked(stopped []string) string {
	// Most checks mention keepalived, because they lie in its directory.
	if at := slices.IndexFunc(stopped, func(name string) bool { return c.trackedWords[name] && name != "keepalived" }); at >= 0 {
		return stopped[at]
	}
	return ""
}

// mentionScripts records the words of a tracked command and of its scripts.
func (c *converter) mentionScripts(at line, args []string) {
	c.mention(strings.Join(args, " "))
	for _, name := range programsOf(args) {
		s := c.script(at, name)
		for line := range strings.Lines(s.text) {
			c.mention(withoutComment(line))
		}
		s.text = ""
	}
}

// mention records the words of a tracked script or process.
func (c *converter) mention(text string) {
	for _, word := range wordsOf(text) {
		c.trackedWords[word] = true
	}
}

var programName = lazy.MustCompile(`[a-zA-Z][a-zA-Z0-9-]+`)

// wordsOf returns the possible names of programs, such as haproxy in /etc/check_haproxy.sh or haproxy.service.
func wordsOf(text string) []string {
	return programName().FindAllString(strings.ReplaceAll(text, ".service", ""), -1)
}
