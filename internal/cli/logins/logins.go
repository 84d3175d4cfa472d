// Package logins stores the clusters that a user has logged in to, in ~/.config/ipvs-ha/clusters.yaml.
package logins

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

// Clusters are the clusters that a user has logged in to.
type Clusters struct {
	Current string             `yaml:"current,omitempty"` // used when a command names no cluster
	ByName  map[string]Account `yaml:"clusters"`
}

// Account says how to reach a cluster. One field is set.
type Account struct {
	Token string `yaml:"token,omitempty"` // see access.Credential
	SSH   string `yaml:"ssh,omitempty"`   // see apiclient.NewClient
}

// Client returns a client for the cluster.
func (a Account) Client() (*apiclient.Client, error) {
	if a.SSH != "" {
		return apiclient.NewClient(a.SSH), nil
	}
	credential, err := access.ParseCredential(a.Token)
	if err == nil {
		err = credential.CheckCopy()
	}
	if err != nil {
		return nil, err
	}
	return apiclient.NewTokenClient(credential), nil
}

// Addresses returns the cluster's addresses, separated by commas.
func (a Account) Addresses() string {
	credential, err := access.ParseCredential(a.Token)
	if a.SSH != "" || err != nil {
		return a.SSH
	}
	return strings.Join(credential.Addresses, ",")
}

// IsForOtherCluster reports whether a and b are tokens with neither an address nor a cluster's own authority in common.
func (a Account) IsForOtherCluster(b Account) bool {
	x, errA := access.ParseCredential(a.Token)
	y, errB := access.ParseCredential(b.Token)
	sameAuthority := x.Authority == y.Authority && x.Authority != access.Credential{}.Authority
	sharesAddress := slices.ContainsFunc(x.Addresses, func(address string) bool { return slices.Contains(y.Addresses, address) })
	return errA == nil && errB == nil && !sameAuthority && !sharesAddress
}

func clustersFile() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "ipvs-ha", "clusters.yaml"), err
}

// Read returns no clusters if the file is missing.
func Read() (Clusters, error) {
	path, err := clustersFile()
	if err != nil { // the user has no home, as in a service
		return Clusters{}, nil
	}
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Clusters{}, nil
	}
	var c Clusters
	if err == nil {
		data, err = textfile.Decode(data)
	}
	if err == nil {
		err = yaml.Unmarshal(data, &c)
	}
	if err != nil {
		return Clusters{}, fmt.Errorf("read the clusters: %s: %w", path, err)
	}
	return c, nil
}

// Write replaces the file, which only the user can read.
func (c Clusters) Write() error {
	path, err := clustersFile()
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil { // a link stays a link
		path = target
	}

	data, err := yaml.Marshal(c)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err == nil {
		err = durable.Replace(path, data)
	}
	return err
}

// Find returns the account for the cluster with that name.
func (c Clusters) Find(name string) (Account, error) {
	a, ok := c.ByName[name]
	if !ok {
		return a, fmt.Errorf("no cluster %q; known clusters: %s; add one with: ipvs-ha login", name, cmp.Or(strings.Join(slices.Sorted(maps.Keys(c.ByName)), ", "), "none"))
	}
	return a, nil
}
