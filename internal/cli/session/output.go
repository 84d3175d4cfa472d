package session

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/source"
)

// WatchInterval is the pause between two outputs with --watch. Tests shorten it.
var WatchInterval = 2 * time.Second

// Output holds the --output and --watch flags of a command that reads something.
type Output struct {
	Format string
	Watch  bool
}

// Add adds --output to cmd. The first format is the default. json and yaml print the agent's full
// response, table and wide are for people, and name is for scripts: one name on each line.
func (f *Output) Add(cmd *cobra.Command, formats ...string) {
	FormatFlag(cmd.Flags(), &f.Format, formats...)
}

// AddWatch adds --watch to cmd.
func (f *Output) AddWatch(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.Watch, "watch", false, "print the output again every 2 s, until Ctrl-C")
}

// Show asks the agent for a value, and prints it in the format of f. text prints the formats other than
// json and yaml. With --watch, Show continues until the context of cmd ends. get is often a method of the
// client.
func Show[T any](o *Options, cmd *cobra.Command, f *Output, get func(*apiclient.Client, context.Context) (T, error), text func(io.Writer, T) error) error {
	once := func(out io.Writer) error {
		return o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
			value, err := get(client, ctx)
			if err != nil {
				return err
			}
			return o.Print(cmd, out, f.Format, value, func(out io.Writer) error { return text(out, value) })
		})
	}
	if f.Watch {
		return watch(cmd, once)
	}
	return once(cmd.OutOrStdout())
}

// Print prints v in the given format. text prints the formats other than json and yaml.
func (o *Options) Print(cmd *cobra.Command, out io.Writer, format string, v any, text func(io.Writer) error) error {
	switch format {
	case "json":
		return PrintJSON(out, v)
	case "yaml":
		data, err := configs.FormatYAML(v)
		if err == nil {
			_, err = out.Write(data)
		}
		return err
	}
	var b strings.Builder
	err := text(&b)
	if _, wrong := io.WriteString(out, o.Paint(cmd, b.String())); err == nil {
		err = wrong
	}
	return err
}

// watch calls the function "once" every WatchInterval, and clears the screen of a terminal before each
// output. An error ends the loop only on the first call: the agent may restart in the meantime.
func watch(cmd *cobra.Command, once func(io.Writer) error) error {
	for first := true; ; first = false {
		var screen bytes.Buffer
		if IsTerminal(cmd.OutOrStdout()) {
			screen.WriteString("\x1b[H\x1b[2J")
		}
		err := once(&screen)
		switch {
		case cmd.Context().Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil:
			fmt.Fprintln(&screen, "ipvs-ha: "+source.EscapeLines(ErrorText(err)))
		}
		if _, err := screen.WriteTo(cmd.OutOrStdout()); err != nil {
			return err
		}
		if !notify.Sleep(cmd.Context(), WatchInterval) {
			return nil
		}
	}
}

// PrintJSON prints v with indentation, and escaped for a terminal.
func PrintJSON(out io.Writer, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err == nil {
		_, err = out.Write(append(source.EscapeQuoted(data), '\n'))
	}
	return err
}

// PrintLines prints one line for each element of a list.
func PrintLines[T any](out io.Writer, list []T, line func(T) string) error {
	for _, v := range list {
		if _, err := fmt.Fprintln(out, line(v)); err != nil {
			return err
		}
	}
	return nil
}

// ZonedTime is the layout of Zoned.
const ZonedTime = time.DateTime + " MST"

// Zoned formats a time for people: local, and with its zone.
func Zoned(t time.Time) string { return t.Local().Format(ZonedTime) }
