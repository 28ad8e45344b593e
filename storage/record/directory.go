package record

// These posting fields list patients by the start of a current or past family name, the birth date and the whole name.
// They serve a search by name and birth date, which has candidates in only a few shards. The numbers are stored on
// disk.
const (
	FieldNameAndBirth     uint16 = 3
	FieldPastNameAndBirth uint16 = 4
)

// DirectoryFields returns the posting fields that a store also lists in its directory of postings, in ascending order.
// Each costs a key for every posting. A stored directory does not record its fields, so a release that adds one must
// fill the directory again.
func DirectoryFields() [2]uint16 { return [...]uint16{FieldNameAndBirth, FieldPastNameAndBirth} }

// InDirectory reports whether a field is one of [DirectoryFields].
func InDirectory(field uint16) bool {
	return field == FieldNameAndBirth || field == FieldPastNameAndBirth
}

// FieldPostcodeAndBirth lists patients by postcode, and then by birth date. Only records with a document have it.
const FieldPostcodeAndBirth uint16 = 6

// HasCachedLists reports whether the store caches the values of a field's long lists. A list is the postings whose values
// agree up to the first zero byte. The result affects only speed.
func HasCachedLists(field uint16) bool { return field == FieldPostcodeAndBirth }

// SkipsSearchIndex reports whether the table's documents are found through postings alone, so that a change to one needs
// no entry in the index queue.
func (t Table) SkipsSearchIndex() bool { return t == Quality }
