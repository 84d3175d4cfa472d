package apiserver

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"slices"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// A shape says which fields a JSON object needs. It applies to each object of a list too. A field with null or "" counts
// as missing.
type shape struct {
	needs   []need
	byOp    map[ipvs.Op][]need      // further needs, by the value of the field op, which ignores all other fields
	unmetBy func(value []byte) bool // if set, it judges the only need, in place of the fields' presence
	inner   shapes
	each    *shape // of all fields, in an object whose keys are names
}

// shapes has the shapes of fields, by their names.
type shapes map[string]*shape

// maxMissing is the number of missing fields that an answer names.
const maxMissing = 20

// missingIn returns the fields that data lacks, or none if data is not JSON. It builds no values, because a table may
// have 64 MiB.
func (s *shape) missingIn(data []byte) []api.FieldError {
	if text := bytes.TrimSpace(data); len(text) == 0 || string(text) == "null" {
		data = []byte("{}")
	}

	dec := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	missing, _, err := s.scan(dec)
	if err != nil {
		return nil
	}

	for i := range missing {
		missing[i].Field = strings.TrimPrefix(missing[i].Field, ".")
	}
	return missing
}

// scan reads the next value. It returns what the value lacks, with paths from there, and whether it counts as present.
func (s *shape) scan(dec *jsontext.Decoder) (missing []api.FieldError, present bool, err error) {
	switch kind := dec.PeekKind(); {
	case s == nil || s.unmetBy != nil:
	case kind == '{':
		missing, err = s.scanObject(dec)
		return missing, true, err
	case kind == '[' && dec.StackDepth() < maxDepth:
		missing, err = s.scanList(dec)
		return missing, true, err
	}

	value, err := dec.ReadValue()
	if s != nil && s.unmetBy != nil && s.unmetBy(value) {
		missing = []api.FieldError{s.needs[0].unmet(".")}
	}
	return missing, string(value) != "null" && string(value) != `""`, err
}

// maxDepth is beyond that of any valid request. It keeps the paths in lists of lists short.
const maxDepth = 16

func (s *shape) scanList(dec *jsontext.Decoder) (missing []api.FieldError, err error) {
	if _, err := dec.ReadToken(); err != nil {
		return nil, err
	}

	for i := 0; dec.PeekKind() != ']'; i++ {
		lacks, _, err := s.scan(dec)
		if err != nil {
			return nil, err
		}
		if len(lacks) > 0 {
			missing = appendBelow(missing, "["+strconv.Itoa(i)+"]", lacks)
		}
	}

	_, err = dec.ReadToken()
	return missing, err
}

func (s *shape) scanObject(dec *jsontext.Decoder) (missing []api.FieldError, err error) {
	if _, err := dec.ReadToken(); err != nil {
		return nil, err
	}

	var op ipvs.Op
	var inside []api.FieldError
	has := make([]string, 0, 16)
	for dec.PeekKind() != '}' {
		token, err := dec.ReadToken()
		if err != nil {
			return nil, err
		}
		name := token.String()
		if s.each == nil {
			name = strings.ToLower(name) // as the decoder does
		}

		if name == "op" && s.byOp != nil && dec.PeekKind() == '"' {
			if token, err = dec.ReadToken(); err != nil {
				return nil, err
			}
			if op = ipvs.Op(token.String()); op != "" {
				has = append(has, name)
			}
			continue
		}

		lacks, present, err := cmp.Or(s.each, s.inner[name]).scan(dec)
		if err != nil {
			return nil, err
		}
		if present && s.each == nil {
			has = append(has, name)
		} else if !present { // of two fields with one name, the decoder keeps the last
			has = slices.DeleteFunc(has, func(earlier string) bool { return earlier == name })
		}
		if len(lacks) > 0 {
			inside = appendBelow(inside, "."+name, lacks)
		}
	}

	_, err = dec.ReadToken()
	return s.judge(op, has, inside), err
}

// judge returns what an object with the fields in has lacks. inside is what the values of those fields lack.
func (s *shape) judge(op ipvs.Op, has []string, inside []api.FieldError) (missing []api.FieldError) {
	needs := s.needs
	if s.byOp != nil {
		needs = slices.Concat(needs, s.byOp[op])
		inside = slices.DeleteFunc(inside, func(e api.FieldError) bool {
			return !slices.ContainsFunc(needs, func(n need) bool { return strings.HasPrefix(e.Field, "."+n.fields[0]) })
		})
	}

	for _, n := range needs {
		if !slices.ContainsFunc(n.fields, func(name string) bool { return slices.Contains(has, name) }) {
			missing = append(missing, n.unmet("."))
		}
	}
	return appendBelow(missing, "", inside)
}

// appendBelow appends errors to list with a prefix to their paths, until list has maxMissing.
func appendBelow(list []api.FieldError, prefix string, errs []api.FieldError) []api.FieldError {
	for _, e := range errs[:min(len(errs), maxMissing-len(list))] {
		list = append(list, api.FieldError{Field: prefix + e.Field, Reason: e.Reason})
	}
	return list
}
