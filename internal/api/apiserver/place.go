package apiserver

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// place returns the path of the first value in data that does not fit into v, with a colon, such as
// "services[0].service: ". The errors of many types, such as netip.Addr, do not name a field. place returns "" if
// it finds no such value.
func place(v any, data []byte) string {
	path, found := misfit(reflect.TypeOf(v).Elem(), data)
	if !found || path == "" {
		return ""
	}
	return strings.TrimPrefix(path, ".") + ": "
}

var (
	jsonValue = reflect.TypeFor[json.Unmarshaler]()
	textValue = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// misfit returns the path of the first value in data that a variable of type t cannot hold.
func misfit(t reflect.Type, data []byte) (path string, found bool) {
	if json.Unmarshal(data, reflect.New(t).Interface()) == nil {
		return "", false
	}
	if t.Kind() == reflect.Pointer {
		return misfit(t.Elem(), data)
	}
	own := reflect.PointerTo(t)
	switch {
	case own.Implements(jsonValue), own.Implements(textValue):
	case t.Kind() == reflect.Struct:
		var fields map[string]json.RawMessage
		_ = json.Unmarshal(data, &fields) // no fields if data is something else
		for i := range t.NumField() {
			name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
			if field, ok := fields[name]; ok {
				if inner, found := misfit(t.Field(i).Type, field); found {
					return "." + name + inner, true
				}
			}
		}
	case t.Kind() == reflect.Slice:
		var items []json.RawMessage
		_ = json.Unmarshal(data, &items)
		for i, item := range items {
			if inner, found := misfit(t.Elem(), item); found {
				return fmt.Sprintf("[%d]%s", i, inner), true
			}
		}
	}
	return "", true
}
