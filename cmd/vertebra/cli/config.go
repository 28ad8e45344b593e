package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/knadh/koanf/providers/posflag"
	"github.com/knadh/koanf/v2"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"vertebra/cmd/vertebra/textfile"
)

// EnvironPrefix is the prefix of environment variables that hold settings.
const EnvironPrefix = "VERTEBRA_"

// ConfigFlag is the flag that names the configuration file. It can be set only on the command line.
const ConfigFlag = "config"

// MergeSettings merges the defaults, the configuration file, the environment and the command line, in increasing order
// of precedence, into a struct whose koanf tags are flag names. It returns the VERTEBRA_* variables that this command
// does not recognise.
//
// Every value is parsed by its flag, so the syntax is the same in all sources.
//
// An unknown key in the file is an error. An unknown variable is not, because the environment is shared: Kubernetes
// sets VERTEBRA_PORT for a service named vertebra, and other commands have their own settings.
func MergeSettings(flags *pflag.FlagSet, environ []string, into any) (unknown []string, err error) {
	given, err := readSettings(flags)
	if err != nil {
		return nil, err
	}
	unknown = readEnviron(flags, environ, given)
	var wrong []error
	flags.Visit(func(flag *pflag.Flag) {
		if list, isList := flag.Value.(pflag.SliceValue); isList && flag.Value.Type() == "stringSlice" {
			wrong = append(wrong, list.Replace(trimItems(list.GetSlice())))
		}
	})
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if flag := flags.Lookup(name); !flag.Changed {
			wrong = append(wrong, given[name].set(flag))
		}
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, err
	}
	k := koanf.New(".")
	if err := k.Load(posflag.Provider(flags, ".", k), nil); err != nil {
		return nil, fmt.Errorf("flags: %w", err)
	}
	if err := k.Unmarshal("", into); err != nil {
		return nil, fmt.Errorf("settings: %w", err)
	}
	return unknown, nil
}

// rawSetting is an unparsed value, or list of values, from the configuration file or the environment.
type rawSetting struct {
	texts []string
	list  bool
	from  string
}

// set parses the value into flag. An empty number, duration or boolean keeps its default, because it usually comes from
// an unset variable in a script.
func (g rawSetting) set(flag *pflag.Flag) error {
	slice, isList := flag.Value.(pflag.SliceValue)
	refuse := func(format string, args ...any) error {
		return &SettingError{flag.Name, fmt.Sprintf(format, args...) + ", in " + g.from}
	}
	for _, text := range g.texts {
		switch {
		case isList && strings.Contains(text, ","):
			return refuse("%q has a comma: write a list, [a, b]", text)
		case isList:
		case g.list:
			return refuse("is a list, but must be a single value")
		case text == "" && flag.Value.Type() != "string":
			return nil
		default:
			if err := flag.Value.Set(decimal(flag.Value.Type(), text)); err != nil {
				hints := map[string]string{"duration": " such as 90s or 24h", "bool": ": true or false"}
				return refuse("%q is not a valid %s%s", text, flag.Value.Type(), hints[flag.Value.Type()])
			}
		}
	}
	if isList {
		if err := slice.Replace(g.texts); err != nil {
			return refuse("%v", err)
		}
	}
	flag.Changed = true
	return nil
}

// WithSettings returns a cobra run function that loads the settings, validates and converts them with describe, and calls
// run. Invalid settings are usage errors.
func WithSettings[S, C any](p *Program, describe func(*S) (C, error), run func(context.Context, S, C) error) func(*cobra.Command, []string) error {
	return WithExitStatus(func(cmd *cobra.Command, _ []string) error {
		var s S
		if _, err := MergeSettings(cmd.Flags(), p.Environ, &s); err != nil {
			return UsageError(err)
		}
		described, err := describe(&s)
		if err != nil {
			return UsageError(err)
		}
		return run(cmd.Context(), s, described)
	})
}

// readSettings reads the --config file, if any. It keeps values as text, because YAML would parse 010 as octal.
func readSettings(flags *pflag.FlagSet) (map[string]rawSetting, error) {
	all := map[string]rawSetting{}
	flag := flags.Lookup(ConfigFlag)
	if flag == nil || flag.Value.String() == "" {
		return all, nil
	}
	path := flag.Value.String()
	text, err := textfile.Read(path)
	var nodes map[string]yaml.Node
	if err == nil {
		err = textfile.Explain(text, yaml.Unmarshal(text, &nodes))
	}
	if err != nil {
		return nil, fmt.Errorf("--%s %s: %w", ConfigFlag, path, err)
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		node := nodes[name]
		if node.Kind == yaml.MappingNode && len(node.Content) > 0 {
			name += "." + node.Content[0].Value // settings are never nested, so this is reported as unknown
		}
		if !isSetting(flags, name) {
			return nil, fmt.Errorf("--%s %s: unknown setting %q", ConfigFlag, path, name)
		}
		value, ok := rawSettingFromYAML(&node, path)
		if !ok {
			return nil, fmt.Errorf("--%s %s: %s is neither a value nor a list of them", ConfigFlag, path, name)
		}
		all[name] = value
	}
	return all, nil
}

// rawSettingFromYAML converts a YAML node. It returns false unless the node is a scalar or a list of scalars.
func rawSettingFromYAML(node *yaml.Node, path string) (rawSetting, bool) {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	value := rawSetting{from: path}
	switch {
	case node.Kind == yaml.ScalarNode && node.Tag == "!!null":
		value.texts = []string{""}
	case node.Kind == yaml.ScalarNode:
		value.texts = []string{node.Value}
	case node.Kind == yaml.SequenceNode:
		value.list = true
		for _, item := range node.Content {
			if item.Kind == yaml.AliasNode && item.Alias.Kind != yaml.ScalarNode {
				return value, false // the alias may refer to a list that contains it
			}
			one, ok := rawSettingFromYAML(item, path)
			if !ok || one.list {
				return value, false
			}
			value.texts = append(value.texts, one.texts...)
		}
	default:
		return value, false
	}
	return value, true
}

// readEnviron adds the VERTEBRA_* variables to over, replacing values from the file. For example, VERTEBRA_NODE_ID sets
// node-id.
func readEnviron(flags *pflag.FlagSet, environ []string, over map[string]rawSetting) (unknown []string) {
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		rest, ours := strings.CutPrefix(name, EnvironPrefix)
		if !ours {
			continue
		}
		setting := strings.ToLower(strings.ReplaceAll(rest, "_", "-"))
		if !isSetting(flags, setting) {
			unknown = append(unknown, name)
			continue
		}
		raw := rawSetting{texts: []string{value}, from: name}
		if _, isList := flags.Lookup(setting).Value.(pflag.SliceValue); isList {
			raw.texts, raw.list = trimItems(strings.Split(value, ",")), true
		}
		over[setting] = raw
	}
	slices.Sort(unknown)
	return unknown
}

// trimItems returns the items of a typed list without the spaces around them, and omits empty ones.
func trimItems(items []string) (trimmed []string) {
	for _, item := range items {
		if item = strings.TrimSpace(item); item != "" {
			trimmed = append(trimmed, item)
		}
	}
	return trimmed
}

// CommandLineOnly annotates a flag that is read only from the command line, because another command owns its variable.
const CommandLineOnly = "typed-only"

func isSetting(flags *pflag.FlagSet, name string) bool {
	flag := flags.Lookup(name)
	if flag == nil || name == ConfigFlag || name == "help" {
		return false
	}
	_, typed := flag.Annotations[CommandLineOnly]
	return !typed
}

// decimal strips leading zeros from an integer, because pflag would parse 010 as octal.
func decimal(kind, text string) string {
	switch kind {
	case "int", "int64", "uint64":
		if strings.Trim(text, "0123456789") == "" && text != "" {
			return cmp.Or(strings.TrimLeft(text, "0"), "0")
		}
	}
	return text
}

// decimalValue is a flag value that ignores leading zeros.
type decimalValue struct{ pflag.Value }

// Set implements pflag.Value.
func (v decimalValue) Set(text string) error { return v.Value.Set(decimal(v.Type(), text)) }

// UseDecimalFlags makes the integer flags of cmd and its subcommands ignore leading zeros.
func UseDecimalFlags(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			switch flag.Value.Type() {
			case "int", "int64", "uint64":
				flag.Value = decimalValue{flag.Value}
			}
		})
	}
	for _, sub := range cmd.Commands() {
		UseDecimalFlags(sub)
	}
}
