// Package strictjson decodes JSON that must have exactly one value and no unknown field.
package strictjson

import (
	"bytes"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
)

// ErrTrailing means that more than white space follows the value.
var ErrTrailing = errors.New("unexpected data after the end")

// inOnePass gives valid input the meaning that it has for encoding/json. That package's way of reporting errors costs
// two more passes over the input, and as many again in each UnmarshalJSON method that calls it.
var inOnePass = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true), json.ReportErrorsWithLegacySemantics(false))

// Decode decodes data into v, which is undefined after an error. The error is ErrTrailing, or that of a json.Decoder,
// such as io.EOF for data without a value.
func Decode(data []byte, v any) error {
	if jsonv2.Unmarshal(data, v, inOnePass) == nil {
		return nil
	}

	// Users see the errors and the replicated state stores them, so they keep the words of encoding/json.
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(v); err != nil {
		return err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return ErrTrailing
	}
	return nil
}
