package keepalived

import (
	"fmt"
	"math"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
)

// first returns the first statement with a name, for the settings of which keepalived ignores a second.
func (t *tracking) first(s *statement, name string) *statement {
	found := s.All(name)
	if len(found) == 0 {
		return nil
	}
	for _, again := range found[1:] {
		t.notes.add(Ignored, again.Line, name, "keepalived ignores %q, because line %d has set it", again.Rest(), found[0].Number)
	}
	return found[0]
}

// process converts a vrrp_track_process.
func (t *tracking) process(s *statement) *trackable {
	process := t.first(s, "process")
	if process == nil || process.Arg(1) == "" {
		t.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores %s, because it names no process", s.Arg(1))
		return nil
	}
	b := t.processMatch(s, process)
	if b.keys == "" {
		t.notes.add(Lost, process.Line, "process", "%s is left out, because its command line is too long; track a part of it with {process: PATTERN, match: command_line}", s.Arg(1))
		return nil
	}
	t.mention(process.Peek())
	b.keys += t.quorum(s)
	when := t.delays(s)
	return &trackable{t.definedWeight(t.first(s, "weight"), weight{}), func(w weight) string {
		return trackEntry(b.keys, w.reverse, t.timing(s, b, when, w.reverse)...)
	}}
}

// processMatch compares the name of a process, or the command line if a setting mentions it.
func (t *tracking) processMatch(s, process *statement) builtin {
	words, full := process.Args(), s.Has("full_command")
	name, exact := words[0], len(words) > 1
	end := "( |$)"
	if exact {
		end = "$"
	}
	if match := s.Last("param_match"); match != nil {
		switch mode := match.Arg(1); {
		case mode == "":
			full, end = true, "$"
		case mode == "partial", mode == "initial" && !exact:
			full, end = true, "( |$)"
		case mode == "initial":
			end = ""
		default:
			t.notes.add(Ignored, match.Line, "param_match", "keepalived ignores %q, because it is not initial or partial", mode)
		}
	}
	if full || exact {
		return processLike("^"+regexp.QuoteMeta(strings.Join(words, " "))+end, "command_line")
	}
	if len(name) > maxComm || strings.Contains(name, "/") {
		t.notes.add(Ignored, process.Line, "process", "keepalived never finds %s, because without full_command it compares names of at most %d characters without a directory. Here the process is found by its name", name, maxComm)
	}
	return processNamed(path.Base(name))
}

// quorum returns the keys for the number of processes, each after a comma.
func (t *tracking) quorum(s *statement) (keys string) {
	low, high := int64(1), int64(math.MaxInt32)
	for _, setting := range s.All("quorum", "quorum_max") {
		if setting.Keyword() == "quorum" {
			if n, ok := t.number(setting, 1, min(high, math.MaxUint16), true); ok {
				low = n
			}
			continue
		}
		least := low
		if low == 1 { // quorum_max 0: no process may run
			least = 0
		}
		if n, ok := t.number(setting, least, math.MaxUint16, true); ok {
			low, high = min(max(low, 1), n), n
		}
	}
	if low > 1 {
		keys = fmt.Sprint(", min: ", low)
	}
	if high != math.MaxInt32 {
		keys += fmt.Sprint(", max: ", high)
	}
	return keys
}

// delays returns the looks in a row that last at least as long as the delays of a process.
func (t *tracking) delays(s *statement) schedule {
	var start, end time.Duration
	for _, setting := range s.All("delay", "fork_delay", "terminate_delay") {
		d, ok := t.seconds(setting)
		if ok && setting.Keyword() != "terminate_delay" {
			start = d
		}
		if ok && setting.Keyword() != "fork_delay" {
			end = d
		}
	}
	steps := func(d, step time.Duration) int64 { return int64((d + step - 1) / step) }
	interval := time.Second * time.Duration(max(1, steps(max(start, end), (limits.Count-1)*time.Second)))
	if start%time.Second != 0 || end%time.Second != 0 {
		interval = max(minInterval, max(start, end)/(limits.Count-2)).Truncate(time.Millisecond)
	}
	return schedule{interval: interval, rise: 1 + steps(start, interval), fall: 1 + steps(end, interval)}
}

// file converts a vrrp_track_file. keepalived multiplies the number in the file by the weight, and adds the
// result to the priority. With the weight 0, any number but 0 is a failure.
func (t *tracking) file(s *statement) *trackable {
	setting := t.first(s, "file")
	if setting == nil || setting.Arg(1) == "" {
		t.notes.add(Ignored, s.Line, s.Keyword(), "keepalived ignores %s, because it names no file", s.Arg(1))
		return nil
	}
	file := path.Join("/", setting.Arg(1)) // a daemon's directory
	if t.followsService(s, file) {
		return nil
	}
	initial := t.initialNumber(s, file)
	keys := "file: " + yamlText(file)
	return &trackable{t.definedWeight(t.first(s, "weight"), weight{value: 1, at: s.Line}), func(w weight) string {
		t.noteHidden(setting.Line, "file", file)
		if w.value == 0 {
			return trackEntry(keys+", min: 0, max: 0", w.reverse)
		}
		if w.onlyRanks() {
			t.notes.add(Differs, w.at, s.Keyword(), "keepalived goes to FAULT if the number in %s lowers the priority by %d or more. If you use that and notify_fault, the entry in track must not have fault_hook: false", file, maxWeight)
		}
		factor := w.value
		if w.reverse {
			factor = -factor
		}
		if factor < 0 {
			t.notes.add(Differs, w.at, s.Keyword(), "keepalived adds %d times the number in %s to the priority. Here a number above %d is a failure, whatever its size, and a lower one changes nothing", factor, file, min(initial, 0))
			return trackEntry(fmt.Sprintf("%s, max: %d", keys, min(initial, 0)), false)
		}
		if initial > 0 {
			t.notes.add(Differs, w.at, s.Keyword(), "keepalived adds %d times the number in %s to the priority. Here a number below %d is a failure, whatever its size, and a higher one changes nothing", factor, file, initial)
		} else {
			t.notes.add(Lost, w.at, s.Keyword(), "keepalived adds %d times the number in %s to the priority. Here a number below 0 is a failure, but one above 0 does not attract the VIPs. If the file holds 1 on the host that should have them, write min: 1", factor, file)
		}
		return trackEntry(fmt.Sprintf("%s, min: %d", keys, max(initial, 0)), false)
	}}
}

// initialNumber returns the number of init_file, and notes that the agent can neither read nor write keepalived's file.
func (t *tracking) initialNumber(s *statement, file string) (initial int64) {
	setting := s.Last("init_file")
	if setting == nil {
		return 0
	}
	action := "f"
	for _, word := range setting.Args() {
		if n, err := strconv.ParseInt(word, 10, 32); err == nil {
			initial = n
		} else if word == "overwrite" {
			action = "f+"
		} else {
			t.notes.add(Ignored, setting.Line, "init_file", "keepalived ignores %q, because it is not a number or overwrite", word)
		}
	}
	t.notes.add(Todo, setting.Line, "init_file", "keepalived lets only root read the file, so run %s before you start the agent. The agent does not write the file. To write it at boot, add to a file in /etc/tmpfiles.d: %s",
		verbatim("chmod 644 "+shellQuote(file)), verbatim(fmt.Sprintf("%s %s 0644 - - - %d", action, file, initial)))
	return initial
}
