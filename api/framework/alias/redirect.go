package alias

import "vertebra/storage/record"

// Redirect adds to a mutation that an existing alias leads to another subject, where the caller has already stored the
// record. The mutation must be in the alias's shard and must also retire the record at the old subject. The new alias
// needs a new attempt: a placement that has refused the old attempt could otherwise take the alias over.
func Redirect(r record.Reader, m *record.Mutation, n Name, to Alias) error {
	_, version, err := load(r, n)
	if err != nil {
		return err
	}
	m.Reads = append(m.Reads, record.Read{Key: n.key(), Version: version})
	m.Writes = append(m.Writes, to.write(n))
	return nil
}
