package table

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// checkFlags are the flags that define a health check of a service.
type checkFlags struct {
	path string // empty: a TCP check
	port uint16 // 0: the server's
}

func (f *checkFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.path, "check-http", "", "check the servers with a GET of this `path`, which must return a status from 200 to 299")
	session.NumberFlag(cmd.Flags(), &f.port, "check-port", "", 0, 1, math.MaxUint16, "check the servers at this `port`: with --check-http, or else with a TCP connection")
}

func (f *checkFlags) isGiven() bool { return *f != checkFlags{} }

func (f *checkFlags) validate(cmd *cobra.Command) error {
	if !cmd.Flags().Changed("check-http") {
		return nil
	}
	if !strings.HasPrefix(f.path, "/") {
		return session.Usagef("--check-http: %q is not a path, such as /healthz", f.path)
	}
	if err := f.definition().Validate(); err != nil {
		return session.Usagef("--check-http: %w", err)
	}
	return nil
}

func (f *checkFlags) definition() ipvs.Check { return typed.Check(f.path, f.port) }

// madeByFlags returns the flags of each check of s that --check-http and --check-port could have made.
func madeByFlags(s *ipvs.Service, defined ipvs.Checks) (list []checkFlags) {
	for _, name := range s.Checks.List() {
		check, _ := defined.Find(name)
		f := checkFlags{port: check.Port}
		if check.HTTP != nil {
			f.path = cmp.Or(check.HTTP.Path, "/")
		}
		if made := f.definition(); f.isGiven() && made.Name == name && check.Equal(made) {
			list = append(list, f)
		}
	}
	return list
}

// attach gives s the check of the flags. It returns the definition if the table lacks it, or else nil.
func (f *checkFlags) attach(cmd *cobra.Command, s *ipvs.Service, defined ipvs.Checks) (*ipvs.Check, error) {
	// With --checks tcp --check-port 80, the port is meant for that check.
	replaced := checkFlags{path: f.path}
	if former := madeByFlags(s, defined); len(former) > 0 && !cmd.Flags().Changed("checks") {
		if len(former) > 1 {
			return nil, fmt.Errorf("%s has several checks that the flag could change (%s); name those to keep with --checks, or none with --checks=", s.Key, strings.Join(s.Checks.List(), ", "))
		}
		replaced = former[0]
	}
	wanted := checkFlags{path: cmp.Or(f.path, replaced.path), port: cmp.Or(f.port, replaced.port)}
	check := wanted.definition()
	others := s.Checks.List()
	// A check from a file may have the same name, and settings that the flags would lose.
	old := replaced.definition()
	if have, _ := defined.Find(old.Name); have.Equal(old) || cmd.Flags().Changed("checks") {
		others = slices.DeleteFunc(others, func(name string) bool { return name == old.Name })
	}
	s.Checks = ipvs.CheckNamesOf(append(others, check.Name)...)

	have, found := defined.Find(check.Name)
	if !found {
		return &check, nil
	}
	if have.Equal(check) {
		return nil, nil
	}
	flag := "--check-http"
	if f.path == "" {
		flag = "--check-port"
	}
	return nil, fmt.Errorf("%s: the table has a different check with the name %s; to use that one, write: --checks %[2]s", flag, check.Name)
}
