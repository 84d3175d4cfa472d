package session

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/logins"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
)

// Connect returns a client for the agent that the flags, the environment or the clusters file names, in that
// order. It sets o.Target unless the agent runs on this host.
func (o *Options) Connect() (*apiclient.Client, error) {
	token := os.Getenv("IPVS_HA_TOKEN")
	address, name := o.API, o.Cluster
	if address != "" && name != "" {
		return nil, Usagef("--api and --cluster are mutually exclusive")
	}
	if address == "" && name == "" {
		address = os.Getenv("IPVS_HA_API")
		if address != "" && token != "" && !strings.HasPrefix(address, "https://") {
			return nil, Usagef("$IPVS_HA_TOKEN has no effect at %s; unset it, or $IPVS_HA_API", address)
		}
	}
	if address == "" && name == "" {
		name = os.Getenv("IPVS_HA_CLUSTER")
	}
	if address == "" && name == "" && token != "" {
		o.Target = "of the token"
		return logins.Account{Token: token}.Client()
	}
	if strings.HasPrefix(address, "https://") {
		o.Target = address
		return tokenClient(address, token)
	}
	if address != "" {
		if !strings.HasPrefix(address, "unix:///") && !strings.HasPrefix(address, "ssh://") {
			return nil, Usagef("--api %q: must be unix:///PATH, ssh://[USER@]HOST or https://HOST:PORT", address)
		}
		if !strings.HasPrefix(address, "unix:") {
			o.Target = address
		}
		return apiclient.NewClient(address), nil
	}
	known, err := logins.Read()
	if err != nil {
		return nil, err
	}
	if o.Target = cmp.Or(name, known.Current); o.Target == "" {
		if o.dev == "" {
			o.dev = ThisHost.Dev()
		}
		return apiclient.NewClient("unix://" + cmp.Or(o.dev, ThisHost.Socket)), nil
	}
	a, err := known.Find(o.Target)
	if err != nil {
		return nil, &UsageError{err}
	}
	return a.Client()
}

// ClusterFlags returns the flags by which the command line has chosen its cluster, each after a space. Advice to change
// something ends with them, or else it would change another cluster when it is pasted.
func ClusterFlags(cmd *cobra.Command) (flags string) {
	for _, name := range []string{"api", "cluster"} {
		if value, _ := cmd.Flags().GetString(name); value != "" {
			flags += " --" + name + " " + nodefiles.Quote(value)
		}
	}
	return flags
}

// tokenClient returns a client for https://HOST:PORT, or several separated by commas.
func tokenClient(address, token string) (*apiclient.Client, error) {
	if token == "" {
		return nil, Usagef("--api %s needs a token in $IPVS_HA_TOKEN; or log in once, with: echo TOKEN | ipvs-ha login -", address)
	}
	credential, err := access.ParseCredential(token)
	if err != nil {
		return nil, fmt.Errorf("$IPVS_HA_TOKEN: %w", err)
	}
	credential.Addresses = nil
	for text := range strings.SplitSeq(address, ",") {
		host := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(text), "https://"), "/")
		if err := access.CheckAddress(host); err != nil {
			return nil, Usagef("--api %q: %w", address, err)
		}
		credential.Addresses = append(credential.Addresses, host)
	}
	return apiclient.NewTokenClient(credential), nil
}
