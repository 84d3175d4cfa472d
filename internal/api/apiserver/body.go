package apiserver

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/strictjson"
)

// readBody returns the body of a request. noun says what it is, for the refusal of one that is too large.
func readBody(r *http.Request, noun string) ([]byte, error) {
	data, err := io.ReadAll(r.Body)

	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return nil, api.NewProblem(api.TooLarge, fmt.Sprintf("the %s is larger than %d MiB", noun, large.Limit>>20))
	case err != nil && api.KindOf(err) != api.Unauthenticated:
		return nil, api.NewProblem(api.Malformed, "request body: "+err.Error())
	}
	return data, err
}

// readJSON decodes the body of a request into v. Unknown fields are errors, and so are missing ones that the route requires.
func readJSON(r *http.Request, v any) error {
	data, err := readBody(r, "request")
	if err != nil {
		return err
	}

	// Both kinds of mistake are named, because a mistyped field is unknown and missing at once.
	return malformed(requiredBodies[r.Pattern].missingIn(data), decode(data, v))
}

const emptyBody = "the request body is empty"

// decode reads the only JSON value in data into v.
func decode(data []byte, v any) error {
	switch err := strictjson.Decode(data, v); {
	case errors.Is(err, io.EOF):
		return errors.New(emptyBody)
	case errors.Is(err, strictjson.ErrTrailing):
		return errors.New("request body: more than one JSON value")
	case err != nil && len(data) <= api.MaxRequest: // place decodes its data several times
		return errors.New("request body: " + place(v, data) + withoutStructs(err))
	case err != nil:
		return errors.New("request body: " + withoutStructs(err))
	}
	return nil
}

// withoutStructs returns the text of a decoder's error, which would otherwise show the declaration of a Go struct.
func withoutStructs(err error) string {
	e, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok || e.Type.Kind() != reflect.Struct || e.Type.Name() != "" {
		return err.Error()
	}
	return strings.Replace(err.Error(), e.Type.String(), "object", 1)
}
