package system

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"vertebra/cmd/vertebra/app"
	"vertebra/lab/release"
)

const (
	releasedSurfaceFile = "testdata/released/surface.txt"
	protoPackage        = "vertebra.v1"
)

// TestReleasedSurface checks that every command, flag, route, parameter, gRPC method, field and metric of the previous
// release exists, unless the changelog names it.
func TestReleasedSurface(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(releasedSurfaceFile)
	if err != nil {
		t.Fatal(err)
	}
	announced, err := release.ReadAnnouncements("../..")
	if err != nil {
		t.Fatal(err)
	}
	current := currentSurface(t)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if !current.has(line) && !announced.Names(current.missingName(line)) {
			t.Errorf("released, but now missing or changed, and the changelog does not name `%s`: %s",
				current.missingName(line), line)
		}
	}
}

func TestARemovalIsAnnouncedByItsOwnName(t *testing.T) {
	current := surface{"command vertebra bench run", "http GET /kept"}
	for line, want := range map[string]string{
		"command vertebra bench wipe":               "bench wipe",
		"flag vertebra bench wipe --all bool":       "bench wipe",
		"flag vertebra bench run --rate float":      "--rate",
		"http GET /gone":                            "/gone",
		"http GET /gone query _count":               "/gone",
		"http GET /kept query _count":               "_count",
		"rpc vertebra.v1.Deaths/List A -> B":        "List",
		"field vertebra.v1.Request.ubrn = 1 string": "ubrn",
		"value vertebra.v1.Kind.KIND_COVERAGE = 3":  "KIND_COVERAGE",
		"metric vertebra_index_disk_bytes gauge":    "vertebra_index_disk_bytes",
	} {
		if got := current.missingName(line); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// surface lists what programs and operators can rely on, one item on each line.
type surface []string

// currentSurface returns the sorted surface of this source tree.
func currentSurface(t *testing.T) surface {
	var s surface
	s.addCommand((&app.Application{}).RootCommand())
	s.addRoutes(t)
	protoregistry.GlobalFiles.RangeFilesByPackage(protoPackage, func(file protoreflect.FileDescriptor) bool {
		s.addServices(file.Services())
		s.addTypes(file.Messages(), file.Enums())
		return true
	})
	for name, m := range declaredMetrics(t) {
		s.addf("metric %s %s", name, m.kind)
	}
	slices.Sort(s)
	return slices.Compact(s)
}

// has reports whether a sorted surface has a line.
func (s *surface) has(line string) bool {
	_, found := slices.BinarySearch(*s, line)
	return found
}

// missingName returns the name by which the changelog must announce that s lacks a line. A command takes its flags with
// it, and a route its parameters.
func (s *surface) missingName(line string) string {
	words := strings.Fields(line)
	switch last := len(words) - 1; words[0] {
	case "command":
		return strings.Join(words[2:], " ")
	case "flag":
		if s.has("command " + strings.Join(words[1:last-1], " ")) {
			return words[last-1]
		}
		return strings.Join(words[2:last-1], " ")
	case "http":
		if s.has(strings.Join(words[:3], " ")) {
			return words[last]
		}
		return words[2]
	}
	return words[1][strings.LastIndexAny(words[1], "./")+1:]
}

func (s *surface) addf(format string, args ...any) { *s = append(*s, fmt.Sprintf(format, args...)) }

func (s *surface) addCommand(c *cobra.Command) {
	s.addf("command %s", c.CommandPath())
	c.InitDefaultHelpFlag() // also merges the flags of the parents
	c.Flags().VisitAll(func(f *pflag.Flag) {
		kind, _ := pflag.UnquoteUsage(f)
		if !f.Hidden {
			s.addf("flag %s --%s %s", c.CommandPath(), f.Name, cmp.Or(kind, "bool"))
		}
	})
	for _, child := range c.Commands() {
		if !child.Hidden {
			s.addCommand(child)
		}
	}
}

func (s *surface) addRoutes(t *testing.T) {
	description, err := os.ReadFile("../../api/proto/vertebra/v1/vertebra.swagger.json")
	if err != nil {
		t.Fatal(err)
	}
	for path, methods := range gjson.GetBytes(description, "paths").Map() {
		for method, operation := range methods.Map() {
			route := strings.ToUpper(method) + " " + path
			s.addf("http %s", route)
			for _, parameter := range operation.Get("parameters").Array() {
				s.addf("http %s %s %s", route, parameter.Get("in"), parameter.Get("name"))
			}
		}
	}
}

func (s *surface) addServices(services protoreflect.ServiceDescriptors) {
	stream := map[bool]string{true: "stream "}
	for i := range services.Len() {
		methods := services.Get(i).Methods()
		for j := range methods.Len() {
			m := methods.Get(j)
			s.addf("rpc %s/%s %s%s -> %s%s", m.Parent().FullName(), m.Name(),
				stream[m.IsStreamingClient()], protoTypeName(m.Input()), stream[m.IsStreamingServer()], protoTypeName(m.Output()))
		}
	}
}

func (s *surface) addTypes(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) {
	for i := range enums.Len() {
		values := enums.Get(i).Values()
		for j := range values.Len() {
			s.addf("value %s.%s = %d", enums.Get(i).FullName(), values.Get(j).Name(), values.Get(j).Number())
		}
	}
	for i := range messages.Len() {
		m := messages.Get(i)
		for j := range m.Fields().Len() {
			field := m.Fields().Get(j)
			s.addf("field %s = %d %s", field.FullName(), field.Number(), protoFieldType(field))
		}
		s.addTypes(m.Messages(), m.Enums())
	}
}

// protoFieldType returns a field's label and type as they are written in a .proto file.
func protoFieldType(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch {
	case f.Message() != nil:
		name = protoTypeName(f.Message())
	case f.Enum() != nil:
		name = protoTypeName(f.Enum())
	}
	switch {
	case f.Cardinality() == protoreflect.Repeated:
		return "repeated " + name
	case f.HasOptionalKeyword():
		return "optional " + name
	}
	return name
}

func protoTypeName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), protoPackage+".")
}
