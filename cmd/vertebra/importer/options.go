package importer

import (
	"iter"
	"time"

	"vertebra/api/load"
	"vertebra/api/server/offline"
	"vertebra/cluster/backup/archive"
	"vertebra/storage/record"
	"vertebra/storage/sealed"
)

// Input is a source of patients.
type Input struct {
	// If set, Path names the regular file that Records reads. The import fails if its content changes.
	Path string
	// Records yields the records that end after an offset, as load.Scan does. It is called at most once.
	Records func(offset int64) iter.Seq2[load.Record, error]
	// If set, Notes returns the remarks about the input as a whole. It is called after Records has ended.
	Notes func() []string
}

// Services gives an import the rules of the services. api.Offline implements it.
type Services interface {
	// NewEngine returns an engine that runs the rules at the given time.
	NewEngine(now time.Time) (*offline.Engine, error)
	// FirstRecords returns the first records of the control group of a new cluster.
	FirstRecords(clusterID string, shards, voters int) ([]record.Write, error)
}

// Options configures Run. The callbacks run on Run's goroutine. They are required, OnNote only with Input.Notes.
type Options struct {
	Services Services
	Inputs   []Input
	// Identity describes the number and format of the inputs, the archive and the build. Run resumes an import with
	// the same identity whose files have the same content. If it is empty, the import cannot be resumed.
	Identity string
	// Patients is an estimate of the number of lines, or 0 if there is none.
	Patients int64

	Archive *archive.Archive
	// Shards is the number of data shards, and Replicas the number of voters for each.
	Shards, Replicas int

	// Dir is the parent of the directory for work files. If set, Keys encrypt those files.
	Dir  string
	Keys *sealed.Keyring
	// Memory is the memory budget in bytes.
	Memory int64

	// OnStart is called before any input is read. An error ends the import.
	OnStart func(resumed bool) error
	// OnBad receives each line that is left out, with the position of its input. Invalid lines come first, and those
	// that conflict with earlier lines afterwards. OnWarning receives each merge that leads to no valid record.
	// OnNote receives the Notes of the inputs. A resumed import first repeats the reports of the earlier runs.
	OnBad, OnWarning func(input int, line load.BadLine)
	OnNote           func(input int, note string)
	OnProgress       func(Progress)

	// If set, checkpointDue replaces the clock that decides when to take a checkpoint.
	checkpointDue func() bool
	// If set, started replaces the time that the rules see.
	started time.Time
}

// Step is a step of an import.
type Step int

// The steps, in order.
const (
	Reading Step = iota + 1
	Loading
	Merging
	Pairing
	Matching
	Writing
	Verifying
)

// String describes the step to an operator.
func (s Step) String() string {
	return [...]string{
		Reading: "reading", Loading: "building records", Merging: "applying merges",
		Pairing: "finding near matches", Matching: "finding duplicates",
		Writing: "writing the backup", Verifying: "verifying the backup",
	}[s]
}

// Progress describes an import that is running.
type Progress struct {
	Step Step
	// Done and Total measure the step in any unit. During Reading, they count lines and Total is Options.Patients.
	Done, Total int64
	// If set, File is being checked for changes, and Done and Total count its bytes.
	File string
}

// Counts holds the totals of an import, including those before a resume.
type Counts struct {
	// Lines counts all lines, of which Bad were left out.
	Lines int64 `json:"lines"`
	Bad   int64 `json:"bad"`
	// People counts the distinct NHS numbers that have a Patient.
	People int64 `json:"people"`
	// Others counts the summaries, pointers and prescriptions that were accepted.
	Others int64 `json:"others"`
	// AccessesLeftOut counts the invented accesses, which an import never stores. Their lines are not Bad.
	AccessesLeftOut int64 `json:"accessesLeftOut"`
	// Postponed counts the tasks that are left to the cluster.
	Postponed int64 `json:"postponed"`
}

// Summary is the result of an import.
type Summary struct {
	Counts
	Backup archive.Backup
	// Resumable is set if the import has failed and left a checkpoint.
	Resumable bool
}
