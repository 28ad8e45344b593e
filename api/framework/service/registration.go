package service

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/url"
)

// RegistrationCalls returns the two admin endpoints that register a T, whose body is the JSON of a T:
//
//   - POST states the whole registration, and replaces any stored one.
//   - PATCH changes only the fields that its body has, and keeps the rest of a stored registration. An empty value
//     clears a field, and a list is replaced as a whole.
//
// register serves both. It must call [Registration.Apply] in the transaction that stores the result, so that concurrent
// changes of different fields are all kept. maxBodyBytes is that of [AdminCall].
func RegistrationCalls[T any](path string, maxBodyBytes int64,
	register func(context.Context, Registration[T]) (any, error)) []AdminCall {
	call := func(method string, replaces bool) AdminCall {
		handle := func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			r := Registration[T]{replaces: replaces}
			if err := DecodeOperation(body, &r.body); err != nil {
				return nil, err
			}
			if err := DecodeOperation(bytes.NewReader(r.body), &r.Sent); err != nil {
				return nil, err
			}
			return register(ctx, r)
		}
		return AdminCall{Pattern: method + " " + path, MaxBodyBytes: maxBodyBytes, Handle: handle}
	}
	return []AdminCall{call("POST", true), call("PATCH", false)}
}

// Registration is an operator's request to register a T, or to change a registered one.
type Registration[T any] struct {
	// Sent has the fields of the request, which include the name of the registration. The others are zero.
	Sent     T
	body     json.RawMessage
	replaces bool
}

// Apply returns the registration that results from the request. stored is the current one, or else the defaults of a
// new one. Apply does not modify it.
func (r Registration[T]) Apply(stored T) (result T, err error) {
	if r.replaces {
		return r.Sent, nil
	}
	// Decoding over stored itself would overwrite the elements of its slices.
	encoded, err := json.Marshal(stored)
	if err != nil {
		return result, err
	}
	if err := json.Unmarshal(encoded, &result); err != nil {
		return result, err
	}
	err = json.Unmarshal(r.body, &result)
	return result, err
}
