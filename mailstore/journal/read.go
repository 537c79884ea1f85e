package journal

import "posthouse/mailstore/log"

// RecordWithBody reads a record and its body at once; see log.Log.RecordWithBody.
func (j *Journal) RecordWithBody(ref log.Ref, bodySize int, w *log.Window) (rec log.Record, body []byte, err error) {
	return j.lg.RecordWithBody(ref, bodySize, w)
}
