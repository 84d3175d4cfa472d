package cli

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

// watchInterval is the pause between two outputs with --watch.
var watchInterval = 2 * time.Second

// output holds the --output and --watch flags of a command that reads something.
type output struct {
	format string
	watch  bool
}

// add adds --output to cmd. The first format is the default. json and yaml print the agent's full
// response, table and wide are for people, and name is for scripts: one name on each line.
func (f *output) add(cmd *cobra.Command, formats ...string) {
	formatFlag(cmd.Flags(), &f.format, formats...)
}

// addWatch adds --watch to cmd.
func (f *output) addWatch(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.watch, "watch", false, "print the output again every 2 s, until Ctrl-C")
}

// show asks the agent for a value, and prints it in the format of f. text prints the formats other than
// json and yaml. With --watch, show continues until the context of cmd ends. get is often a method of the
// client.
func show[T any](o *options, cmd *cobra.Command, f *output, get func(*apiclient.Client, context.Context) (T, error), text func(io.Writer, T) error) error {
	once := func(out io.Writer) error {
		return o.withClient(cmd, func(ctx context.Context, client *apiclient.Client) error {
			value, err := get(client, ctx)
			if err != nil {
				return err
			}
			return o.print(cmd, out, f.format, value, func(out io.Writer) error { return text(out, value) })
		})
	}
	if f.watch {
		return watch(cmd, once)
	}
	return once(cmd.OutOrStdout())
}

// print prints v in the given format. text prints the formats other than json and yaml.
func (o *options) print(cmd *cobra.Command, out io.Writer, format string, v any, text func(io.Writer) error) error {
	switch format {
	case "json":
		return printJSON(out, v)
	case "yaml":
		data, err := configs.FormatYAML(v)
		if err == nil {
			_, err = out.Write(data)
		}
		return err
	}
	var b strings.Builder
	err := text(&b)
	if _, wrong := io.WriteString(out, o.paint(cmd, b.String())); err == nil {
		err = wrong
	}
	return err
}

// watch calls the function "once" every watchInterval, and clears the screen of a terminal before each
// output. An error ends the loop only on the first call: the agent may restart in the meantime.
func watch(cmd *cobra.Command, once func(io.Writer) error) error {
	for first := true; ; first = false {
		var screen bytes.Buffer
		if isTerminal(cmd.OutOrStdout()) {
			screen.WriteString("\x1b[H\x1b[2J")
		}
		err := once(&screen)
		switch {
		case cmd.Context().Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil:
			fmt.Fprintln(&screen, "ipvs-ha: "+source.EscapeLines(message(err)))
		}
		if _, err := screen.WriteTo(cmd.OutOrStdout()); err != nil {
			return err
		}
		if !notify.Sleep(cmd.Context(), watchInterval) {
			return nil
		}
	}
}

func printJSON(out io.Writer, v any) error {
	data, err := json.MarshalIndent(v, "", "  ")
	if err == nil {
		_, err = out.Write(append(source.EscapeQuoted(data), '\n'))
	}
	return err
}

// printLines prints one line for each element of a list.
func printLines[T any](out io.Writer, list []T, line func(T) string) error {
	for _, v := range list {
		if _, err := fmt.Fprintln(out, line(v)); err != nil {
			return err
		}
	}
	return nil
}

const zonedTime = time.DateTime + " MST"

// zoned formats a time for people: local, and with its zone.
func zoned(t time.Time) string { return t.Local().Format(zonedTime) }
