package strictjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"testing"
)

type sample struct {
	Address netip.AddrPort  `json:"address"`
	Name    string          `json:"name"`
	Weight  int32           `json:"weight"`
	Limit   *uint8          `json:"limit"`
	Data    []byte          `json:"data"`
	Raw     json.RawMessage `json:"raw"`
	Labels  map[string]any  `json:"labels"`
	Parts   []sample        `json:"parts"`
}

// FuzzDecode requires the values and the errors of a json.Decoder, with which earlier releases read the same log.
func FuzzDecode(f *testing.F) {
	for _, data := range []string{
		`{"address":"10.0.0.1:80","limit":3,"data":"AQI=","raw":[1, 2],"labels":{"a":1},"parts":[{"name":"x"}]}`,
		`{}`, `null`, ` {"weight":null} `, `{"WEIGHT":2}`, `{"weight":2,"weight":3}`, `{"parts":[{"name":"x"}],"parts":[{}]}`, "{\"name\":\"\xff\"}",
		``, ` `, `{`, `[]`, `{} {}`, `{}]`, `{"wieght":1}`, `{"weight":"1"}`, `{"weight":1.5}`, `{"limit":256}`, `{"address":"x"}`,
		`{"parts":[{},{"name":1}]}`, `{"weight":"1",`,
	} {
		f.Add([]byte(data))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		got, want := sample{Weight: 1}, sample{Weight: 1}
		dec := json.NewDecoder(bytes.NewReader(data))
		dec.DisallowUnknownFields()
		wantErr := dec.Decode(&want)
		if wantErr == nil && !json.Valid(data) {
			wantErr = ErrTrailing
		}

		err := Decode(data, &got)
		if fmt.Sprint(err) != fmt.Sprint(wantErr) || err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: %+v, %v; want %+v, %v", data, got, err, want, wantErr)
		}
	})
}
