package session

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// ServiceKey returns the key of the virtual service that text names by its key or its name. The table
// may lack a service that is named by its key.
func (o *Options) ServiceKey(ctx context.Context, client *apiclient.Client, text string) (ipvs.ServiceKey, error) {
	if isKey(text) {
		return ParseService(text)
	}
	view, err := client.Table(ctx, false)
	if err != nil {
		return ipvs.ServiceKey{}, err
	}
	service, err := FindService(ctx, client, view.Table, text)
	if err != nil {
		return ipvs.ServiceKey{}, err
	}
	return service.Key, nil
}

// isKey reports whether text is meant as the key of a service, not as its name.
func isKey(text string) bool { return strings.Contains(text, "://") }

// FindService returns the service of the table that text names by its key or its name.
func FindService(ctx context.Context, client *apiclient.Client, t ipvs.Table, text string) (*ipvs.Service, error) {
	if isKey(text) {
		key, err := ParseService(text)
		if err != nil {
			return nil, err
		}
		if s := t.Service(key); s != nil {
			return s, nil
		}
		return nil, errors.New(typed.NoService(t, key))
	}
	var keys []ipvs.ServiceKey
	for _, b := range Meant(ctx, client, text, t.Bearers(text, false)) {
		keys = append(keys, b.Service)
	}
	switch len(keys) {
	case 0:
		return nil, fmt.Errorf("no virtual service has the name %q; a service is named by its name or by its key, such as tcp://10.9.0.100:80", text)
	case 1:
		return t.Service(keys[0]), nil
	}
	return nil, fmt.Errorf("%d virtual services have the name %q: %s; use the key", len(keys), text, JoinFirst(keys, len(keys)))
}

// Meant returns the bearers of a name that the caller means. If the agent cannot tell, they are all, which is an error
// where they differ.
func Meant(ctx context.Context, client *apiclient.Client, name string, bearers []ipvs.Bearer) []ipvs.Bearer {
	if len(bearers) > 1 {
		if caller, err := client.Whoami(ctx); err == nil {
			return caller.LocalNames.Meant(name, bearers, caller.Only)
		}
	}
	return bearers
}

// ParseService reads the key of a service from an argument. Its errors are usage errors.
func ParseService(arg string) (ipvs.ServiceKey, error) {
	key, err := typed.Service(arg)
	if err != nil {
		return key, &UsageError{err}
	}
	if err := key.Validate(); err != nil {
		return key, Usagef("service %q: %w", arg, err)
	}
	return key, nil
}
