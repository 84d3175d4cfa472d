package session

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

// FlagError turns a pflag error into a usage error that names the accepted
// values instead of the Go function that failed.
func FlagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 { // the flag may belong to a mistyped subcommand
		if wrong := cmd.ValidateArgs(args); wrong != nil {
			return wrong
		}
	}
	var unknown *pflag.NotExistError
	if errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "" {
		return Usagef("%w%s", err, similarFlags(cmd, unknown.GetSpecifiedName()))
	}
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return &UsageError{err}
	}
	return Usagef("--%s %q: %w", invalid.GetFlag().Name, invalid.GetValue(), errors.Unwrap(invalid))
}

// similarFlags returns a question with the flags of cmd whose names resemble name, and "" if there are
// none. It uses cobra's search for similar commands.
func similarFlags(cmd *cobra.Command, name string) string {
	flags := &cobra.Command{}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		flags.AddCommand(&cobra.Command{Use: "--" + f.Name, Run: func(*cobra.Command, []string) {}})
	})
	return Suggestion(flags, []string{"--" + name})
}

// Choice is a flag value: one of a few words.
type Choice struct {
	to    *string
	Words []string
}

// ChoiceFlag adds a choice flag. The first word is the default; shorthand may be empty.
func ChoiceFlag(flags *pflag.FlagSet, to *string, name, shorthand, usage string, words ...string) {
	*to = words[0]
	flags.VarP(&Choice{to, words}, name, shorthand, usage)
}

// FormatFlag adds --output to the flags of a command. The first format is the default.
func FormatFlag(flags *pflag.FlagSet, to *string, formats ...string) {
	ChoiceFlag(flags, to, "output", "o", "output `format`: "+anyOf(formats), formats...)
}

func (c *Choice) String() string { return *c.to }
func (c *Choice) Type() string   { return "string" }

func (c *Choice) Set(text string) error {
	text = strings.ToLower(text)
	if !slices.Contains(c.Words, text) {
		return errors.New("must be " + anyOf(c.Words))
	}
	*c.to = text
	return nil
}

// BoolValue makes a boolean flag take the words of typed.Bool too.
type BoolValue struct{ pflag.Value }

func (BoolValue) IsBoolFlag() bool { return true }

func (b BoolValue) Set(text string) error {
	if value, ok := typed.Bool(text); ok {
		text = strconv.FormatBool(value)
	}
	return b.Value.Set(text)
}

// TakeYesAndNo gives all boolean flags of c and its subcommands a BoolValue.
func TakeYesAndNo(c *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = BoolValue{f.Value}
			}
		})
	}
	for _, sub := range c.Commands() {
		TakeYesAndNo(sub)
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

// NumberFlag adds a number flag with the default standard; shorthand may be empty.
func NumberFlag[T ~int | ~int32 | ~uint8 | ~uint16 | ~uint64](flags *pflag.FlagSet, to *T, name, shorthand string, standard T, low, high uint64, usage string) {
	*to = standard
	flags.VarP(&number[T]{to, low, high}, name, shorthand, usage)
}

func (n *number[T]) String() string { return fmt.Sprint(*n.to) }
func (n *number[T]) Type() string   { return "number" }

func (n *number[T]) Set(text string) error {
	v, err := ParseNumber(text, n.low, n.high)
	if err != nil {
		return err
	}
	*n.to = T(v)
	return nil
}

// ParseNumber reads a decimal number from low to high, without leading zeros.
func ParseNumber(text string, low, high uint64) (uint64, error) {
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

// DurationFlag adds a duration flag with the default standard.
func DurationFlag(flags *pflag.FlagSet, to *time.Duration, name string, standard time.Duration, usage string) {
	flags.DurationVar(to, name, standard, usage)
	f := flags.Lookup(name)
	if f.Value = (durationValue{f.Value}); standard == 0 {
		f.DefValue = "0" // the help names no such default
	}
}

// TimeoutValue is the value of --timeout. A number without a unit is in seconds, as in
// table files.
type TimeoutValue time.Duration

func (t *TimeoutValue) String() string { return time.Duration(*t).String() }
func (t *TimeoutValue) Type() string   { return "duration" }

func (t *TimeoutValue) Set(text string) error {
	d, err := typed.Duration(typed.WithUnit(text))
	if err != nil || d <= 0 || d > api.MaxTimeout {
		return fmt.Errorf("must be above 0 and at most %s, for example 30s or 2m", ipvs.Seconds(api.MaxTimeout/time.Second))
	}
	*t = TimeoutValue(d)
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

// DeadlineValue is the value of --deadline.
type DeadlineValue struct{ Deadline ipvs.Deadline }

func (d *DeadlineValue) String() string { return "" }
func (d *DeadlineValue) Type() string   { return "duration" }

func (d *DeadlineValue) Set(text string) error {
	after, err := typed.Seconds(text)
	if err != nil || after > ipvs.MaxTimeout {
		return fmt.Errorf("must be whole seconds from 0 (now) to %s, for example 5m", ipvs.MaxTimeout)
	}
	d.Deadline = ipvs.DeadlineAfter(after)
	return nil
}

// HideDefaults removes the defaults from the help text of a command that leaves the
// settings of omitted flags unchanged.
func HideDefaults(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) { f.DefValue = "" })
}

// OnlyFlag adds --only.
func OnlyFlag(cmd *cobra.Command, to *ipvs.Scope, usage string) {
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
