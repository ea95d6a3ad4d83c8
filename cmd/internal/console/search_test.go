package console

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
)

// sent returns the message that a stream sends next.
func sent(t *testing.T, st *stream, p records.Progress) (m message) {
	t.Helper()
	w := httptest.NewRecorder()
	st.w, st.sentAt = w, st.sentAt.Add(-sendEvery)
	st.progress(p)
	if err := json.Unmarshal(w.Body.Bytes(), &m); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestStream_ShowsMatchesBeforeTheSearchEnds(t *testing.T) {
	st := &stream{view: recordview.New(t.Context(), recordview.Options{}),
		renderer: &renderer{templates: parseTemplates(false)}, template: "recordRow"}
	for range 2 * shownRecords {
		st.candidate(&records.Record{Value: []byte("early")})
	}
	if m := sent(t, st, records.Progress{Remaining: 1}); len(m.Rows) != shownRecords || m.Clear ||
		!strings.Contains(m.Status, "not sorted yet") {
		t.Errorf("got %d rows and the status %q", len(m.Rows), m.Status)
	}
	_ = st.Write(&records.Record{Value: []byte("final")})
	if m := sent(t, st, records.Progress{}); !m.Clear || len(m.Rows) != 1 || !strings.Contains(m.Rows[0], "final") {
		t.Errorf("got %+v, want the result in place of the early rows", m)
	}
}

func TestStream_LeavesOutOnlyWhatThePageWouldDrop(t *testing.T) {
	st := &stream{view: recordview.New(t.Context(), recordview.Options{}),
		renderer: &renderer{templates: parseTemplates(false)}, template: "recordRow"}
	for range 503 {
		_ = st.Write(&records.Record{})
	}
	if m := sent(t, st, records.Progress{}); len(m.Rows) != 500 || !strings.Contains(m.Status, "; 3 came too fast") {
		t.Errorf("got %d rows and the status %q", len(m.Rows), m.Status)
	}
}

func TestStream_SendsNotesImmediatelyAndKeepsSeveral(t *testing.T) {
	w := httptest.NewRecorder()
	st := &stream{w: w}
	for _, text := range strings.Fields("a b c d e f") {
		w.Body.Reset()
		st.note(text)
	}
	if got := w.Body.String(); !strings.Contains(got, `"note":"b\nc\nd\ne\nf"`) {
		t.Errorf("got %s, want the last five notes", got)
	}
}
