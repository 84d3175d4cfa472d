package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/table"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// completionLimit is how long the agent has to answer a shell completion request. After that, the
// completion is empty.
var completionLimit = 200 * time.Millisecond

// A completer returns the words that complete an argument or a flag, each with an optional description after
// a tab. args are the arguments before it, and typed is the beginning of the word.
type completer func(ctx context.Context, client *apiclient.Client, cmd *cobra.Command, args []string, typed string) ([]string, error)

// sources holds the completer for each placeholder in a usage line, such as SERVICE in "get [SERVICE...]", and
// for each placeholder of a flag's value, which is in lower case there.
var sources = map[string]completer{
	"SERVICE":        completeServices,
	"SERVER":         completeMachines,
	"SERVICE|SERVER": completeServicesAndMachines,
	"DESTINATION":    completeDestinations,
	"ADDRESS:PORT":   completeDestinations,
	"VIP":            completeVIPs,
	"DIRECTORS":      completeNodes,
	"GROUP":          completeGroups,
	"NODE":           completeNodes,
	"CHECK":          completeChecks,
	"CHECKS":         completeChecks,
	"REVISION":       completeRevisions,
}

// flagWords holds the completions for flags whose values are checked later. Flags of type choice have their own.
var flagWords = map[string][]string{
	"scheduler":       ipvs.Schedulers(),
	"flags":           ipvs.FlagNames(),
	"engine":          {"sip"},
	"forward":         {"masq", "droute", "tunnel"},
	"tunnel-type":     {"ipip", "gue", "gre"},
	"tunnel-checksum": {"nocsum", "csum", "remcsum"},
	"log-level":       {"debug", "info", "warn", "error"},
	"log-format":      {"text", "json"},
}

// complete lets the shell complete the arguments and flags of c and its subcommands. Only a placeholder
// FILE or DIRECTORY is completed with file names.
func complete(o *session.Options, c *cobra.Command) {
	none := cobra.ShellCompDirectiveNoFileComp
	if c.ValidArgsFunction == nil {
		c.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
			return completeArgument(o, cmd, args, typed)
		}
	}
	for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			placeholder, _ := pflag.UnquoteUsage(f)
			words, listed := flagWords[f.Name]
			if v, ok := f.Value.(*session.Choice); ok {
				words, listed = v.Words, true
			}
			complete := func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
				return completeWith(o, strings.ToUpper(placeholder), cmd, args, typed)
			}
			if listed {
				complete = cobra.FixedCompletions(words, none)
			}
			_ = c.RegisterFlagCompletionFunc(f.Name, complete) // fails if the command has registered its own
		})
	}
	for _, sub := range c.Commands() {
		complete(o, sub)
	}
}

// completeArgument completes an argument by its placeholder in the usage line.
func completeArgument(o *session.Options, cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if !cmd.HasParent() && len(args) == 0 {
		return completeAliases(cmd, typed), cobra.ShellCompDirectiveNoFileComp
	}
	placeholders := strings.Fields(cmd.Use)[1:]
	at := len(args)
	if last := len(placeholders) - 1; at > last && last >= 0 && strings.Contains(placeholders[last], "...") {
		at = last
	}
	if at >= len(placeholders) || cmd.Flags().Changed("like") { // the arguments are then new addresses
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	placeholder := strings.NewReplacer("[", "", "]", "", "...", "").Replace(placeholders[at])
	if cmd.Use == "delete [SERVICE] DESTINATION" && at == 0 {
		placeholder = "SERVICE|SERVER"
	}
	return completeWith(o, cmp.Or(cmd.Annotations[session.CompletedAs], placeholder), cmd, args, typed)
}

// completeAliases returns the other names of the subcommands, which cobra does not offer.
func completeAliases(cmd *cobra.Command, typed string) (words []string) {
	for _, sub := range cmd.Commands() {
		for _, alias := range sub.Aliases {
			if strings.HasPrefix(alias, typed) {
				words = append(words, alias+"\tAnother name for "+sub.Name())
			}
		}
	}
	return words
}

// completeWith completes typed with the completer of a placeholder. If there is no answer in time, it is
// silent, because a shell prints errors into the command line.
func completeWith(o *session.Options, placeholder string, cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	switch placeholder {
	case "FILE":
		return nil, cobra.ShellCompDirectiveDefault
	case "DIRECTORY":
		return nil, cobra.ShellCompDirectiveFilterDirs
	}
	var words []string
	if find := sources[placeholder]; find != nil {
		err := o.WithClient(cmd, func(ctx context.Context, client *apiclient.Client) (err error) {
			ctx, cancel := context.WithCancel(ctx) // the client waits longer than a deadline
			defer cancel()
			defer time.AfterFunc(completionLimit, cancel).Stop()
			words, err = find(ctx, client, cmd, args, typed)
			return err
		})
		if err != nil {
			words = nil
		}
	}
	return slices.DeleteFunc(words, func(w string) bool { return !strings.HasPrefix(w, typed) }), cobra.ShellCompDirectiveNoFileComp
}

// completeServices returns each service once: by its name or, if it has none or typed is a prefix of its
// key, by its key.
func completeServices(ctx context.Context, client *apiclient.Client, cmd *cobra.Command, _ []string, typed string) (words []string, err error) {
	if cmd.Name() == "add" && cmd.Parent().Name() == "service" {
		return nil, nil
	}
	view, err := client.Table(ctx, true)
	for s := range view.Table.Services() {
		key := s.Key.String()
		if s.Name == "" || typed != "" && strings.HasPrefix(key, typed) {
			words = append(words, key+"\t"+s.Name)
		} else {
			words = append(words, s.Name+"\t"+key)
		}
	}
	return words, err
}

// completeMachines returns the name of each real server, or its address if it has none.
func completeMachines(ctx context.Context, client *apiclient.Client, _ *cobra.Command, _ []string, _ string) (words []string, err error) {
	view, err := client.Table(ctx, true)
	for s := range view.Table.Services() {
		for _, d := range s.Destinations {
			words = append(words, cmp.Or(d.Name, d.Addr.Addr().String()))
		}
	}
	slices.Sort(words)
	return slices.Compact(words), err
}

// completeServicesAndMachines offers machines only if no service fits, because there are many more.
func completeServicesAndMachines(ctx context.Context, client *apiclient.Client, cmd *cobra.Command, args []string, typed string) ([]string, error) {
	words, err := completeServices(ctx, client, cmd, args, typed)
	if err != nil || slices.ContainsFunc(words, func(w string) bool { return strings.HasPrefix(w, typed) }) {
		return words, err
	}
	return completeMachines(ctx, client, cmd, args, typed)
}

// completeDestinations returns the destinations of the service in args or, without one, of all services.
func completeDestinations(ctx context.Context, client *apiclient.Client, cmd *cobra.Command, args []string, _ string) (words []string, err error) {
	switch cmd.Name() {
	case "add":
		return nil, nil
	case "undrain":
		drains, err := table.Undrainable(ctx, client)
		for _, d := range drains {
			words = append(words, table.ServerOf(d.Drain.Target())+"\t"+d.Drain.Reason)
			if d.Drain.Name != "" {
				words = append(words, d.Drain.Name+"\t"+d.Drain.Reason)
			}
		}
		slices.Sort(words)
		return slices.Compact(words), err
	}
	view, err := client.Table(ctx, true)
	if err != nil {
		return nil, err
	}
	services := slices.Collect(view.Table.Services())
	if len(args) > 0 && cmd.Parent().Name() == "destination" {
		s, err := session.FindService(ctx, client, view.Table, args[0])
		if err != nil {
			return nil, err
		}
		services = []*ipvs.Service{s}
	}
	for _, s := range services {
		for _, d := range s.Destinations {
			words = append(words, d.Addr.String()+"\t"+d.Name)
			if cmd.Name() == "drain" && d.Name != "" {
				words = append(words, d.Name)
			}
		}
	}
	slices.Sort(words)
	return slices.Compact(words), nil
}

func completeVIPs(ctx context.Context, client *apiclient.Client, _ *cobra.Command, _ []string, _ string) (words []string, err error) {
	view, err := client.Table(ctx, true)
	for _, v := range view.Table.AllVIPs() {
		words = append(words, v.Prefix.Addr().String())
	}
	return words, err
}

// completeGroups returns the groups of the table or, for transfer, those that it can move.
func completeGroups(ctx context.Context, client *apiclient.Client, cmd *cobra.Command, _ []string, _ string) (words []string, err error) {
	view, err := client.Table(ctx, true)
	groups := view.Table.Groups()
	if cmd.Name() == "transfer" {
		groups, words = view.Table.Owned(), []string{api.DefaultGroup}
	}
	for _, g := range groups {
		words = append(words, g.Name)
	}
	return words, err
}

func completeNodes(ctx context.Context, client *apiclient.Client, _ *cobra.Command, _ []string, _ string) (words []string, err error) {
	members, err := client.Members(ctx)
	for _, m := range members {
		words = append(words, m.Name+"\t"+m.Role)
	}
	return words, err
}

func completeChecks(ctx context.Context, client *apiclient.Client, _ *cobra.Command, _ []string, _ string) (words []string, err error) {
	view, err := client.Table(ctx, true)
	for _, c := range view.Table.Checks() {
		words = append(words, c.Name)
	}
	return append(words, "ping", "tcp"), err // these need no definition
}

func completeRevisions(ctx context.Context, client *apiclient.Client, _ *cobra.Command, _ []string, _ string) (words []string, err error) {
	revisions, err := client.History(ctx)
	for _, r := range revisions {
		words = append(words, fmt.Sprintf("%d\t%s %s", r.Revision, r.By, r.Message))
	}
	return words, err
}
