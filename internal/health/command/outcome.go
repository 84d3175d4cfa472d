package command

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/ipvs-ha/ipvs-ha/internal/text/shorten"
	"github.com/ipvs-ha/ipvs-ha/internal/text/withheld"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// request is the body of a request to the checker.
type request struct {
	Run    string         `json:"run"`            // name of the command
	Args   []string       `json:"args,omitempty"` // after those of its definition
	Server netip.AddrPort `json:"server,omitzero"`
	Env    []string       `json:"env,omitempty"` // each IPVS_HA_NAME=VALUE
	// Progress asks for outcomes that are Running before the last one, so that a timeout finds the output at the client.
	Progress bool `json:"progress,omitzero"`
	// Names has the result of Client.Names.
	Names []string `json:"names,omitempty"`
}

// secrets returns the arguments that the output of command must not repeat.
func (q request) secrets(command []string) []string {
	return withheld.Parameters(withheld.WithoutNames(command, q.Names))
}

// isHook reports whether the command is for a change of the director's state.
func (q request) isHook() bool { return q.sets("IPVS_HA_STATE") }

// group returns the group that a hook is for; "" is the default group.
func (q request) group() string { return q.value("IPVS_HA_GROUP") }

func (q request) value(name string) string {
	for _, variable := range q.Env {
		if value, ok := strings.CutPrefix(variable, name+"="); ok {
			return value
		}
	}
	return ""
}

func (q request) sets(variable string) bool {
	return slices.ContainsFunc(q.Env, func(v string) bool { return strings.HasPrefix(v, variable+"=") })
}

// environment returns the environment of the command, as NAME=VALUE.
func (q request) environment() []string {
	env := []string{"PATH=" + searchPath}
	if q.Server.IsValid() {
		env = append(env, "IPVS_HA_ADDRESS="+q.Server.Addr().String(), "IPVS_HA_PORT="+strconv.Itoa(int(q.Server.Port())))
	}
	for _, variable := range q.Env {
		if strings.HasPrefix(variable, "IPVS_HA_") {
			env = append(env, variable)
		}
	}
	return env
}

// outcome is the body of a response: how a command ended.
type outcome struct {
	Status  int    `json:"status"`          // exit status
	Signal  int    `json:"signal,omitzero"` // that terminated the command
	Output  string `json:"output,omitzero"` // at most maxOutput bytes
	Running bool   `json:"running,omitzero"`
	// Hindered is set if the command has failed, and uses something that the checker's limits withhold.
	Hindered bool `json:"hindered,omitzero"`
}

// without returns o without the secrets that a failed command repeats, as in a complaint about its arguments.
func (o outcome) without(secrets []string) outcome {
	if o.Status != 0 || o.Running {
		o.Output = withheld.Mask(o.Output, secrets)
	}
	return o
}

// noCommand is the refusal of a name that the checker does not know.
func noCommand(name string) string {
	return fmt.Sprintf("no command %q: define it in the configuration, then run: ipvs-ha reload", withheld.Program(withheld.Command(name)[0]))
}

// hostError is an error whose cause is on this host and not on the server. It matches the error in the
// field "is".
type hostError struct {
	text string
	is   error
}

func hostErrorf(format string, args ...any) error {
	return hostError{text: fmt.Sprintf(format, args...)}
}

// Error implements error.
func (e hostError) Error() string { return e.text }

// Is supports errors.Is.
func (e hostError) Is(target error) bool { return target == e.is }

// share returns the percentage of its weight that a passed command gives, 1 to 100. It returns a
// hostError if the command says nothing about the server.
func (o outcome) share() (uint8, error) {
	line := firstLine(o.Output)
	weight, isWeight := strings.CutPrefix(line, "weight=")
	if !isWeight {
		return 100, nil
	}
	number, isPercent := strings.CutSuffix(weight, "%")
	share, err := strconv.ParseUint(number, 10, 8)
	switch {
	case !isPercent:
		return 0, hostErrorf("the command wrote %s, want a percentage, or absolute_weight in the check", quote(line, maxQuote))
	case err != nil || share > 100:
		return 0, hostErrorf("the command wrote %s, want weight=0%% to weight=100%%", quote(line, maxQuote))
	case share == 0:
		return 0, errors.New("the command set weight=0%")
	}
	return uint8(share), nil
}

// weight is like share for a command that may also report an absolute weight. That is 0 if it has reported none.
func (o outcome) weight() (share uint8, weight int32, err error) {
	line := firstLine(o.Output)
	number, isWeight := strings.CutPrefix(line, "weight=")
	if !isWeight || strings.HasSuffix(number, "%") {
		share, err = o.share()
		return share, 0, err
	}

	n, err := strconv.ParseUint(number, 10, 31)
	switch {
	case err != nil || n > ipvs.MaxReportedWeight:
		return 0, 0, hostErrorf("the command wrote %s, want weight=0 to weight=%d", quote(line, maxQuote), ipvs.MaxReportedWeight)
	case n == 0:
		return 0, 0, errors.New("the command set weight=0")
	}
	return 100, int32(n), nil
}

// failure returns why a command failed, with at most that many bytes of its output.
func (o outcome) failure(most int) error {
	line := firstLine(strings.TrimSpace(o.Output)) // an error message may follow an empty line
	switch signal := syscall.Signal(o.Signal); {
	case signal == syscall.SIGKILL: // the kernel does so when it runs out of memory
		return hostErrorf("something on this host killed the command")
	case signal != 0:
		return fmt.Errorf("the command was terminated by a signal: %v", signal)
	case o.Status != 0 && line == "":
		return fmt.Errorf("exit status %d", o.Status)
	case o.Status != 0:
		return fmt.Errorf("exit status %d: %s", o.Status, quote(line, most))
	}
	return nil
}

// killedError is the error of a command whose context has ended.
type killedError struct {
	error
	line string
}

// Unwrap returns an error that matches that of the context.
func (e killedError) Unwrap() error { return e.error }

// WithOutput adds to message the first line that a command wrote before it was killed, if err has one.
func WithOutput(message string, err error) string {
	if killed, ok := errors.AsType[killedError](err); ok && killed.line != "" {
		return message + ": " + quote(killed.line, maxHookQuote)
	}
	return message
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return strings.TrimSpace(line)
}

// maxQuote is the largest part of a command's output in an error, in bytes.
const maxQuote = 80

// maxHookQuote is maxQuote for hooks. A shell names the script and a file before it gives the cause.
const maxHookQuote = 300

// quote returns the beginning of text in quotes, without control characters.
func quote(text string, most int) string {
	return strconv.Quote(shorten.Text(text, most, "..."))
}
