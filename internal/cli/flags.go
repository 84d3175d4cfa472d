package cli

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/fsm"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// flagError turns a pflag error into a usage error that names the accepted
// values instead of the Go function that failed.
func flagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 { // the flag may belong to a mistyped subcommand
		if wrong := cmd.ValidateArgs(args); wrong != nil {
			return wrong
		}
	}
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "" {
		return usagef("%w%s", err, similarFlags(cmd, unknown.GetSpecifiedName()))
	}
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return &usageError{err}
	}
	return usagef("--%s %q: %w", invalid.GetFlag().Name, invalid.GetValue(), errors.Unwrap(invalid))
}

// similarFlags returns a question with the flags of cmd whose names resemble name, and "" if there are
// none. It uses cobra's search for similar commands.
func similarFlags(cmd *cobra.Command, name string) string {
	flags := &cobra.Command{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		flags.AddCommand(&cobra.Command{Use: "--" + f.Name, Run: func(*cobra.Command, []string) {}})
	})
	return suggestion(flags, []string{"--" + name})
}

// choice is a flag value: one of a few words.
type choice struct {
	to    *string
	words []string
}

// choiceFlag adds a choice flag. The first word is the default; shorthand may be empty.
func choiceFlag(flags *pflag.FlagSet, to *string, name, shorthand, usage string, words ...string) {
	*to = words[0]
	flags.VarP(&choice{to, words}, name, shorthand, usage)
}

// formatFlag adds --output to the flags of a command. The first format is the default.
func formatFlag(flags *pflag.FlagSet, to *string, formats ...string) {
	choiceFlag(flags, to, "output", "o", "output `format`: "+anyOf(formats), formats...)
}

func (c *choice) String() string { return *c.to }
func (c *choice) Type() string   { return "string" }

func (c *choice) Set(text string) error {
	text = strings.ToLower(text)
	if !slices.Contains(c.words, text) {
		return errors.New("must be " + anyOf(c.words))
	}
	*c.to = text
	return nil
}

// boolValue makes a boolean flag take the words of typed.Bool too.
type boolValue struct{ pflag.Value }

func (boolValue) IsBoolFlag() bool { return true }

func (b boolValue) Set(text string) error {
	if value, ok := typed.Bool(text); ok {
		text = strconv.FormatBool(value)
	}
	return b.Value.Set(text)
}

// takeYesAndNo gives all boolean flags of c and its subcommands a boolValue.
func takeYesAndNo(c *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = boolValue{f.Value}
			}
		})
	}
	for _, sub := range c.Commands() {
		takeYesAndNo(sub)
	}
}

// anyOf returns a list such as "table, json or yaml".
func anyOf(words []string) string {
	last := len(words) - 1
	if last == 0 {
		return words[0]
	}
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// number is a flag value: a whole number from low to high. The integer flags of package
// pflag do not report the limits, and read 010 as 8.
type number[T ~int | ~int32 | ~uint8 | ~uint16 | ~uint64] struct {
	to        *T
	low, high uint64
}

// numberFlag adds a number flag with the default standard; shorthand may be empty.
func numberFlag[T ~int | ~int32 | ~uint8 | ~uint16 | ~uint64](flags *pflag.FlagSet, to *T, name, shorthand string, standard T, low, high uint64, usage string) {
	*to = standard
	flags.VarP(&number[T]{to, low, high}, name, shorthand, usage)
}

func (n *number[T]) String() string { return fmt.Sprint(*n.to) }
func (n *number[T]) Type() string   { return "number" }

func (n *number[T]) Set(text string) error {
	v, err := parseNumber(text, n.low, n.high)
	if err != nil {
		return err
	}
	*n.to = T(v)
	return nil
}

func parseNumber(text string, low, high uint64) (uint64, error) {
	v, err := strconv.ParseUint(text, 10, 64)
	switch {
	case err != nil || v < low || v > high:
		return 0, fmt.Errorf("must be a whole number from %d to %d", low, high)
	case text != strconv.FormatUint(v, 10):
		return 0, fmt.Errorf("leading zeros are not allowed; write %d", v)
	}
	return v, nil
}

// durationValue makes a duration flag take the forms of table files too.
type durationValue struct{ pflag.Value }

func (v durationValue) Set(text string) error {
	if d, err := typed.Duration(typed.WithUnit(text)); err == nil {
		text = d.String()
	}
	return v.Value.Set(text)
}

func durationFlag(flags *pflag.FlagSet, to *time.Duration, name string, standard time.Duration, usage string) {
	flags.DurationVar(to, name, standard, usage)
	f := flags.Lookup(name)
	if f.Value = (durationValue{f.Value}); standard == 0 {
		f.DefValue = "0" // the help names no such default
	}
}

// timeoutValue is the value of --timeout. A number without a unit is in seconds, as in
// table files.
type timeoutValue time.Duration

func (t *timeoutValue) String() string { return time.Duration(*t).String() }
func (t *timeoutValue) Type() string   { return "duration" }

func (t *timeoutValue) Set(text string) error {
	d, err := typed.Duration(typed.WithUnit(text))
	if err != nil || d <= 0 || d > api.MaxTimeout {
		return fmt.Errorf("must be above 0 and at most %s, for example 30s or 2m", ipvs.Seconds(api.MaxTimeout/time.Second))
	}
	*t = timeoutValue(d)
	return nil
}

// confirmValue is the value of --confirm.
type confirmValue ipvs.Seconds

func (c *confirmValue) String() string { return "" }
func (c *confirmValue) Type() string   { return "duration" }

func (c *confirmValue) Set(text string) error {
	d, err := typed.Seconds(text)
	if err != nil || d == 0 || d > fsm.MaxConfirm {
		return fmt.Errorf("must be from 1s to %s, for example 5m", fsm.MaxConfirm)
	}
	*c = confirmValue(d)
	return nil
}

// deadlineValue is the value of --deadline.
type deadlineValue struct{ deadline ipvs.Deadline }

func (d *deadlineValue) String() string { return "" }
func (d *deadlineValue) Type() string   { return "duration" }

func (d *deadlineValue) Set(text string) error {
	after, err := typed.Seconds(text)
	if err != nil || after > ipvs.MaxTimeout {
		return fmt.Errorf("must be whole seconds from 0 (now) to %s, for example 5m", ipvs.MaxTimeout)
	}
	d.deadline = ipvs.DeadlineAfter(after)
	return nil
}

// hideDefaults removes the defaults from the help text of a command that leaves the
// settings of omitted flags unchanged.
func hideDefaults(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		f.DefValue = ""
		if f.Value.Type() == "stringSlice" {
			f.DefValue = "[]"
		}
	})
}

// onlyFlag adds --only.
func onlyFlag(cmd *cobra.Command, to *ipvs.Scope, usage string) {
	cmd.Flags().Var((*scopeValue)(to), "only", usage)
}

// scopeValue is the value of --only.
type scopeValue ipvs.Scope

func (s *scopeValue) String() string { return ipvs.Scope(*s).String() }
func (s *scopeValue) Type() string   { return "services" }

func (s *scopeValue) Set(text string) error {
	scope, err := ipvs.ParseScope(strings.ToLower(text))
	*s = append(*s, scope...)
	return err
}
