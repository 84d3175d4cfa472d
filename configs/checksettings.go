package configs

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func (c *Config) command(name string) reader {
	return func(f *file, path string, n *yaml.Node) {
		addNamed(f, path, n, &c.Checks.Commands, name, commandAt(f, path, n), nil)
	}
}

func (c *Config) ca(name string) reader {
	return func(f *file, path string, n *yaml.Node) {
		var to string
		text(&to, checkPath)(f, path, n)
		addNamed(f, path, n, &c.Checks.CA, name, to, nil)
	}
}

func (c *Config) certificate(name string) reader {
	return func(f *file, path string, n *yaml.Node) {
		var to Certificate
		before := len(f.errs)
		f.keys(n, path, []key{
			{name: "certificate", read: text(&to.Certificate, checkPath), secrecy: Public, meaning: "The PEM file with the client certificate."},
			{name: "key", read: text(&to.Key, checkPath), secrecy: Public, meaning: "The PEM file with its key."},
		})
		var err error
		if len(f.errs) == before && (to.Certificate == "" || to.Key == "") {
			err = errors.New("needs certificate and key, which may be the same file")
		}
		addNamed(f, path, n, &c.Checks.Certificates, name, to, err)
	}
}

// source reads an address, or a list with one of each family.
func (c *Config) source(name string) reader {
	return func(f *file, path string, n *yaml.Node) {
		var to []netip.Addr
		read := address(new(netip.Addr), func(a netip.Addr) error {
			if slices.ContainsFunc(to, func(o netip.Addr) bool { return o.Is4() == a.Is4() }) {
				return fmt.Errorf("%s is the second %s address; a source has at most one of each family", a, ipvs.FamilyOf(a))
			}
			if a.Is6() && a.IsLinkLocalUnicast() {
				return fmt.Errorf("%s is link-local; use another address of the interface", a)
			}
			to = append(to, a)
			return ipvs.CheckUnicast(a)
		})
		if one := read; n.Kind == yaml.SequenceNode && len(n.Content) > 0 {
			read = list(func(int) reader { return one })
		}
		read(f, path, n)
		addNamed(f, path, n, &c.Checks.Sources, name, to, nil)
	}
}

// addNamed adds value to the map at to, and reports err, an invalid name, and too many entries.
func addNamed[T any](f *file, path string, n *yaml.Node, to *map[string]T, name string, value T, err error) {
	if err := errors.Join(err, ipvs.CheckCheckName(name)); err != nil {
		f.failAt(n, path, err.Error())
	}
	if *to == nil {
		*to = map[string]T{}
	}
	(*to)[name] = value
	if len(*to) == limits.Items+1 {
		f.failAt(n, path, fmt.Sprintf("more than %d entries", limits.Items))
	}
}

func checkCommand(command []string) error {
	switch {
	case len(command) == 0:
		return errors.New("is empty; want a program and its arguments, such as [/usr/local/bin/check-disk, -w, 90]")
	case len(command) > limits.Arguments:
		return fmt.Errorf("has %d elements, the limit is %d", len(command), limits.Arguments)
	}
	for _, argument := range command {
		if err := checkArgument(argument); err != nil {
			return err
		}
	}
	return checkPath(command[0])
}

func checkArgument(argument string) error {
	if len(argument) > limits.ArgumentBytes || strings.Contains(argument, "\x00") {
		return fmt.Errorf("an argument has more than %d bytes, or a zero byte", limits.ArgumentBytes)
	}
	return nil
}
