package demographics_test

import "testing"

func TestPatchOfOnePartOfAnExtension(t *testing.T) {
	const (
		parts  = "/extension/2/extension/" // the method and then the times of a contact preference
		times  = `{"url":"PreferredContactTimes","valueString":"Mornings"}`
		format = `{"url":"PreferredWrittenCommunicationFormat","valueCodeableConcept":{"coding":[{"code":"12"}]}}`
		remove = `,{"op":"remove","path":"` + parts + `1"}`
	)
	op := func(op, path, value string) string {
		return `{"op":"` + op + `","path":"` + path + `","value":` + value + `}`
	}
	replaced := map[string]string{
		"extension.2.extension.0.url": "PreferredContactMethod", "extension.2.extension.1.valueString": "Mornings",
		"extension.2.extension.2": "-",
	}
	added := map[string]string{
		"extension.2.extension.1.url": "PreferredContactTimes",
		"extension.2.extension.2.url": "PreferredWrittenCommunicationFormat",
	}
	runPatchRows(t, []patchRow{
		{name: "replace", patches: op("replace", parts+"1", times), values: replaced},
		{name: "replace at the index of another part", patches: op("replace", parts+"0", times), values: replaced},
		{name: "replace an absent part", patches: op("replace", parts+"1", format), values: added},
		{name: "append", patches: op("add", parts+"-", format), values: added},
		{name: "add a second of one kind", patches: op("add", parts+"-", times),
			issue: invalid("multiple extensions with url 'PreferredContactTimes' cannot be added")},
		{name: "a part of another extension", patches: op("add", "/extension/0/extension/-", times),
			issue: invalid("the extension at /extension/0 cannot have the part 'PreferredContactTimes'")},
		{name: "an unknown part", patches: op("add", parts+"-", `{"url":"colour","valueString":"red"}`),
			issue: invalid("the extension at /extension/2 cannot have the part 'colour'")},
		{name: "a part without a url", patches: op("replace", parts+"1", `{"valueString":"Mornings"}`),
			issue: invalid("no id or url found for path with root /extension/2")},
		{name: "remove after a test of another part", patches: op("test", parts+"0/url", `"PreferredContactMethod"`) + remove,
			values: map[string]string{"extension.2.extension.0.url": "PreferredContactMethod", "extension.2.extension.1": "-"}},
		{name: "remove after a test in another extension", patches: op("test", "/extension/1/extension/0/url", `"language"`) + remove,
			issue: invalid("removal '/extension/2/extension/1' is not immediately preceded by equivalent test - " +
				"instead it is preceded by 'test /extension/1/extension/0/url'")},
	})
}
