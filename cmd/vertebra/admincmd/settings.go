package admincmd

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/spf13/pflag"

	"vertebra/cmd/vertebra/adminapi"
)

// keepsOthersHelp states the rule of every command that registers something.
const keepsOthersHelp = `Only the settings that the flags name change, and the command prints the result.
A list is replaced as a whole, and an empty value clears a setting.`

// settings binds the flags of a command to the JSON fields of a registration. A request has only the fields whose flags
// were given, and the node merges them with the stored registration. No flag therefore has a default.
type settings struct {
	flags *pflag.FlagSet
	// fields and values have the field of each flag, and a pointer to its value.
	fields map[string]string
	values map[string]any
}

func newSettings(flags *pflag.FlagSet) settings {
	return settings{flags: flags, fields: map[string]string{}, values: map[string]any{}}
}

// text defines a flag that sets a string.
func (s settings) text(flag, field, usage string) *string {
	return bind(s, flag, field, s.flags.String(flag, "", usage))
}

// list defines a repeatable flag that sets a list.
func (s settings) list(flag, field, usage string) *[]string {
	return bind(s, flag, field, s.flags.StringSlice(flag, nil, usage))
}

// toggle defines a flag that sets a boolean.
func (s settings) toggle(flag, field, usage string) *bool {
	return bind(s, flag, field, s.flags.Bool(flag, false, usage))
}

// number defines a flag that sets an integer.
func (s settings) number(flag, field, usage string) *int {
	return bind(s, flag, field, s.flags.Int(flag, 0, usage))
}

func bind[T any](s settings, flag, field string, value *T) *T {
	s.fields[flag], s.values[flag] = field, value
	return value
}

// given returns the fields whose flags were given.
func (s settings) given() map[string]any {
	body := map[string]any{}
	for flag, field := range s.fields {
		if s.flags.Changed(flag) {
			body[field] = s.values[flag]
		}
	}
	return body
}

// errNodeTooOld means that a node can only replace a registration, which would erase the settings that a command omits.
var errNodeTooOld = errors.New("nothing was changed, because the node runs an earlier release: " +
	"set --admin to an upgraded node, or use the node's own release of this program and repeat every flag")

// register sends some fields of a registration to a node, and prints the whole registration that results.
func register(ctx context.Context, o *adminapi.Operator, path string, fields map[string]any) error {
	return registerInto(ctx, o, path, fields, new(json.RawMessage))
}

// registerInto is like register, and also stores the result in into.
func registerInto(ctx context.Context, o *adminapi.Operator, path string, fields map[string]any, into any) error {
	err := show(ctx, o, http.MethodPatch, path, fields, into)
	if failed, ok := errors.AsType[*adminapi.CallError](err); ok && failed.Status == http.StatusMethodNotAllowed {
		return errNodeTooOld
	}
	return err
}

// unregister replaces a registration with one that has only its name, and so has no effect.
func unregister(ctx context.Context, o *adminapi.Operator, path string, name map[string]any) error {
	return o.Call(ctx, http.MethodPost, path, name, &struct{}{})
}
