package backup

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (n node) undelete(req adminapi.UndeleteRequest) (*adminapi.RestorePlan, error) {
	plan, err := n.Restores.Undelete(n.t.Context(), req)
	return plan, cmp.Or(err, n.awaitRestore())
}

// remove deletes a topic, and waits until it has had its last point.
func (n node) remove(r vtop.Range) {
	must(0, n.DeleteTopic(n.t.Context(), r.Topic))
	n.await("the last point of the topic", func(fsm.Backups) bool { return n.State().Deleted(r.Topic) })
}

// A client has created the topic again, and the operator has deleted that one to make room.
func TestUndelete_ChoosesAmongTopicsOfOneName(t *testing.T) {
	n, _, _ := startOnFaultyS3(t, rarely)
	real := n.create("orders")
	n.write(real, "a", "b")
	n.remove(real)
	created := n.create("orders")
	n.write(created, "x")
	_, err := n.undelete(adminapi.UndeleteRequest{Topic: "orders"})
	refused(t, err, "already exists", "--as", "--id "+real.Topic.String())
	n.remove(created)

	plan := must(n.undelete(adminapi.UndeleteRequest{Topic: "orders", As: "later"}))
	contains(t, strings.Join(plan.Notes, " "), "--id", real.Topic.String())
	n.wantValues("later", "x")
	must(n.undelete(adminapi.UndeleteRequest{Topic: "orders", ID: real.Topic.String()}))
	n.wantValues("orders", "a b")
	_, err = n.undelete(adminapi.UndeleteRequest{Topic: "order"})
	refused(t, err, `no deleted topic "order"`)
}

func TestUndelete_WhileTheStoreIsDown(t *testing.T) {
	n, s3, _ := startOnFaultyS3(t, rarely)
	s3.Inject(faultys3.Refuse(http.StatusForbidden, "AccessDenied"))
	r := n.create("orders")
	n.write(r, "a")
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	n.await("a leader of the hidden range", func(fsm.Backups) bool {
		_, err := n.Engine().EndOffset(r, vtop.AnyEpoch)
		rg, _ := n.State().Range(r)
		return err == nil && rg.Started
	})
	if err := n.tryAppend(r, batch.Spec{Records: []batch.Record{{}}}); !errors.Is(err, vtop.ErrUnknownRange) {
		t.Errorf("a write that was under way at the deletion gives %v", err)
	}
	must(n.undelete(adminapi.UndeleteRequest{Topic: "orders"}))
	n.write(r, "b")
	n.wantValues("orders", "a b")
}

// undeletedInAFinalPoint returns a topic with the values a and b. It was deleted and undeleted between the two, and the
// last point of another topic has it as it was then.
func undeletedInAFinalPoint(t *testing.T) (node, *faultys3.Server, store, vtop.Range) {
	n, s3, s := startOnFaultyS3(t, rarely)
	r, other := n.create("orders"), n.create("other")
	n.write(r, "a")
	n.backUp()
	s3.Inject(faultys3.Refuse(http.StatusForbidden, "AccessDenied"))
	must(0, cmp.Or(n.DeleteTopic(t.Context(), r.Topic), n.DeleteTopic(t.Context(), other.Topic)))
	n.request()()
	arrived, release := hold(t, s3, "PUT .*/points/")
	n.request()
	arrived()
	must(n.undelete(adminapi.UndeleteRequest{Topic: "orders"}))
	release()
	n.await("the last point of the other topic", func(fsm.Backups) bool { return n.State().Deleted(other.Topic) })
	n.write(r, "b")
	return n, s3, s, r
}

func TestUndelete_TakesNoEarlierDeletionForOneWithoutAPoint(t *testing.T) {
	n, s3, _, r := undeletedInAFinalPoint(t)
	s3.Inject(faultys3.Refuse(http.StatusForbidden, "AccessDenied"))
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	hidden, _ := n.State().Topic(r.Topic)
	must(n.Propose(t.Context(), &fsm.DropTopic{ID: r.Topic, Deletion: hidden.Deletion.Index})) // as for a full disk
	s3.Inject(faultys3.None)
	_, err := n.undelete(adminapi.UndeleteRequest{Topic: "orders"})
	refused(t, err, "no backup has all records", "restore --topic orders")
}

func TestUndelete_TakesNoEarlierPointForAnUnreadableOne(t *testing.T) {
	n, s3, s, r := undeletedInAFinalPoint(t)
	n.remove(r)
	last := s.lastPoint().Key().Name()
	s3.Inject(faultys3.On("GET .*"+last, faultys3.Refuse(http.StatusForbidden, "AccessDenied")))
	_, err := n.undelete(adminapi.UndeleteRequest{Topic: "orders"})
	if err == nil || !strings.Contains(err.Error(), last) {
		t.Fatalf("got %v, want an error that names the point %s", err, last)
	}
	s3.Inject(faultys3.None)
	must(n.undelete(adminapi.UndeleteRequest{Topic: "orders"}))
	n.wantValues("orders", "a b")
}

// The producer has missed the answer to its last batch, and sends it again when the topic is back.
func TestUndelete_RecognizesARetry(t *testing.T) {
	n, _, _ := startOnFaultyS3(t, rarely)
	id := must(n.ProducerID(t.Context()))
	send := func(r vtop.Range, sequence int32, value string) {
		n.append(r, batch.Spec{Producer: &batch.Producer{ID: id, Sequence: sequence},
			Records: []batch.Record{{Value: []byte(value)}}})
	}
	r := n.create("orders")
	send(r, 0, "a")
	send(r, 1, "b")
	n.remove(r)
	must(n.undelete(adminapi.UndeleteRequest{Topic: "orders"}))
	send(n.rangeOf("orders"), 1, "b")
	send(n.rangeOf("orders"), 2, "c")
	n.wantValues("orders", "a b c")
}

func TestUndelete_NotAfterAPurge(t *testing.T) {
	n, _, s := startOnFaultyS3(t, rarely)
	r := n.create("orders")
	n.write(r, "a")
	n.remove(r)
	must(n.Backups.Purge(t.Context(), "orders"))
	_, err := n.undelete(adminapi.UndeleteRequest{Topic: "orders"})
	if refused(t, err, "was purged"); len(s.keys("/segments/")) > 0 {
		t.Errorf("the store has %v", s.keys("/segments/"))
	}
}
