//go:build cluster

package clients

import (
	"cmp"
	"crypto/pbkdf2"
	"crypto/sha512"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// The users of testdata/permissions.txt, named after their ACLs. "!" marks an ACL that denies.
var permissionUsers = strings.Fields(`nobody
	topic:Describe topic:Read topic:Write topic:Create topic:Delete topic:Alter topic:DescribeConfigs topic:AlterConfigs
	topic:All,!topic:Describe topic:All,!topic:Read topic:Create,topic:DescribeConfigs
	group:Describe group:Read group:Delete group:DescribeConfigs group:AlterConfigs
	group:All,topic:Describe group:All,topic:Read
	cluster:Describe cluster:Create cluster:Alter cluster:DescribeConfigs cluster:AlterConfigs cluster:IdempotentWrite
	cluster:ClusterAction cluster:All cluster:All,!topic:All,!group:All`)

// Sends the requests in testdata/permissions.txt as users with few permissions, and expects Apache Kafka's answers.
func TestSame_Permissions(t *testing.T) {
	if os.Getenv("VTOP_APACHE") != "" {
		t.Skip("TestApache_Permissions starts a cluster with an authorizer")
	}
	v := startSecure(t, 1)
	comparePermissions(t, "vtop", func() *harness.Raw {
		raw := harness.DialRaw(t, v.seeds()[0])
		raw.Conn = tls.Client(raw.Conn, loginTo(v, adminUser).tls())
		return raw
	})
}

// Shows that testdata/permissions.txt has the answers of Apache Kafka with its StandardAuthorizer.
func TestApache_Permissions(t *testing.T) {
	users := []string{adminUser}
	for i := range permissionUsers {
		users = append(users, permissionName(i))
	}
	a := external.StartApacheWithACLs(t, password, users...)
	comparePermissions(t, "apache", func() *harness.Raw { return harness.DialRaw(t, a.Seeds()[0]) })
}

// permissionName is the name of a user, of its topic and of its group. Its ACLs have that name as their prefix.
func permissionName(i int) string { return fmt.Sprintf("user%02d", i) }

// session is a connection, and the values for the placeholders in its requests.
type session struct {
	raw  *harness.Raw
	name string
	id   [16]byte
}

func (s *session) logIn(user string) error {
	_, err := s.raw.Ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}, stepTimeout)
	if err != nil {
		return err
	}
	resp, err := s.raw.Ask(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00" + user + "\x00" + password)},
		stepTimeout)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.SASLAuthenticateResponse).ErrorCode)
}

// ask sends a request in the form "API VERSION JSON".
func (s *session) ask(line string) (kmsg.Response, error) {
	id, _ := json.Marshal(s.id)
	batch, _ := json.Marshal(harness.ProduceRequest("", 0, 1, 1).Topics[0].Partitions[0].Records)
	words := strings.SplitN(strings.NewReplacer("NAME", s.name, "$ID", string(id), "$BATCH", string(batch)).
		Replace(line), " ", 3)
	for key := range kmsg.Key(kmsg.MaxKey) {
		if key.Name() != words[0] {
			continue
		}
		req := key.Request()
		version, err := strconv.Atoi(words[1])
		req.SetVersion(int16(version))
		body := json.NewDecoder(strings.NewReader(words[2]))
		body.DisallowUnknownFields()
		if err = errors.Join(err, body.Decode(req)); err != nil {
			return nil, err
		}
		return s.raw.Ask(req, stepTimeout)
	}
	return nil, fmt.Errorf("unknown API %s", words[0])
}

// prepare creates a user with its ACLs, its topic, a classic group with an offset, and a KIP-848 group with a member.
func (s *session) prepare(rights string) error {
	salt := []byte("the salt of the tests")
	salted, _ := pbkdf2.Key(sha512.New, password, salt, 4096, sha512.Size)
	user, _ := json.Marshal(kmsg.AlterUserSCRAMCredentialsRequestUpsertion{Name: s.name, Mechanism: 2, Iterations: 4096,
		Salt: salt, SaltedPassword: salted})
	lines := []string{`AlterUserSCRAMCredentials 0 {"Upsertions":[` + string(user) + `]}`,
		`CreateTopics 7 {"Topics":[{"Topic":"NAME-2","NumPartitions":1,"ReplicationFactor":1}]}`,
		`CreateTopics 7 {"Topics":[{"Topic":"NAME","NumPartitions":1,"ReplicationFactor":1}]}`}
	for right := range strings.SplitSeq(rights, ",") {
		kind, operation, ok := strings.Cut(strings.TrimPrefix(right, "!"), ":")
		name, pattern, permission := "NAME", "prefixed", "allow"
		if kind == "cluster" {
			name, pattern = "kafka-cluster", "literal"
		}
		if right[0] == '!' {
			permission = "deny"
		}
		if ok {
			lines = append(lines, fmt.Sprintf(`CreateACLs 3 {"Creations":[{"ResourceType":%q,"ResourceName":%q,`+
				`"ResourcePatternType":%q,"Principal":"User:NAME","Host":"*","Operation":%q,"PermissionType":%q}]}`,
				kind, name, pattern, operation, permission))
		}
	}
	lines = append(lines, `FindCoordinator 4 {"CoordinatorKeys":["NAME"]}`, `InitProducerID 4 {}`,
		`Produce 9 {"Acks":-1,"TimeoutMillis":60000,"Topics":[{"Topic":"NAME","Partitions":[{"Records":$BATCH}]}]}`,
		`OffsetCommit 9 {"Group":"NAME","Topics":[{"Topic":"NAME","Partitions":[{"Offset":1,"LeaderEpoch":-1}]}]}`,
		`ConsumerGroupHeartbeat 1 {"Group":"NAME-848","MemberID":"m","RebalanceTimeoutMillis":60000,`+
			`"SubscribedTopicNames":["NAME"],"Topics":[]}`)
	for _, line := range lines {
		err := eventually(stepTimeout, line, func() error {
			resp, err := s.ask(line)
			if err != nil {
				return stopPolling{err}
			}
			if created, ok := resp.(*kmsg.CreateTopicsResponse); ok {
				s.id = created.Topics[0].TopicID
			}
			if got := s.summary(reflect.ValueOf(resp).Elem()); strings.Contains(got, "_") {
				return errors.New(got)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// summary returns the parts of a response that depend on permissions: error codes, names, topic ids, authorized
// operations, and whether lists are empty. It omits the resources of other users.
func (s *session) summary(v reflect.Value) string {
	var out []string
	for i := range v.NumField() {
		name, field := v.Type().Field(i).Name, reflect.Indirect(v.Field(i))
		switch {
		case !field.IsValid() || field.IsZero() && name != "ErrorCode" && !strings.HasSuffix(name, "Operations"):
		case strings.HasSuffix(name, "ErrorCode"):
			code := "ok"
			if field.Int() != 0 {
				code = kerr.TypedErrorForCode(int16(field.Int())).Message
			}
			out = append(out, code)
		case name == "Topic" || name == "Group" || name == "User":
			if !strings.HasPrefix(field.String(), s.name) {
				return ""
			}
			out = append(out, strings.Replace(field.String(), s.name, "NAME", 1))
		case name == "TopicID":
			out = append(out, "id")
		case strings.HasSuffix(name, "Operations") && field.Int() != math.MinInt32:
			out = append(out, operationNames(field.Int()))
		case slices.Contains([]string{"Configs", "Members", "RecordBatches", "Brokers", "ACLs"}, name):
			if field.Len() > 0 {
				out = append(out, name)
			}
		case field.Kind() == reflect.Slice && field.Type().Elem().Kind() == reflect.Struct:
			var items []string
			for _, item := range field.Seq2() {
				if text := s.summary(item); text != "" {
					items = append(items, "("+text+")")
				}
			}
			out = append(out, slices.Sorted(slices.Values(items))...)
		}
	}
	return strings.Join(out, " ")
}

func operationNames(bits int64) string {
	var names []string
	for op := range kmsg.ACLOperation(32) {
		if bits&(1<<op) != 0 {
			names = append(names, strings.ToLower(op.String()))
		}
	}
	return "may=" + strings.Join(names, ",")
}

// exchange is a request of testdata/permissions.txt, with the answer for each user or for "others".
type exchange struct {
	request string
	want    map[string]string
}

func readExchanges(t *testing.T, server string) (all []exchange) {
	text, err := os.ReadFile("testdata/permissions.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		answer, users, isAnswer := strings.Cut(line, " <- ")
		answer, onlyVtop := strings.CutPrefix(strings.TrimSpace(answer), "vtop: ")
		switch {
		case answer == "" || answer[0] == '#' || onlyVtop && server != "vtop":
		case isAnswer:
			for user := range strings.FieldsSeq(users) {
				all[len(all)-1].want[user] = answer
			}
		default:
			all = append(all, exchange{line, map[string]string{}})
		}
	}
	return all
}

func comparePermissions(t *testing.T, server string, dial func() *harness.Raw) {
	sessions := make([]*session, len(permissionUsers))
	each := func(do func(i int, s *session) error) {
		var wg sync.WaitGroup
		errs := make([]error, len(sessions))
		for i, s := range sessions {
			wg.Go(func() { errs[i] = do(i, s) })
		}
		if wg.Wait(); errors.Join(errs...) != nil {
			t.Fatal(errors.Join(errs...))
		}
	}
	for i := range sessions {
		sessions[i] = &session{raw: dial(), name: permissionName(i)}
	}
	each(func(i int, s *session) error {
		return errors.Join(s.logIn(adminUser), s.prepare(permissionUsers[i]))
	})
	for _, s := range sessions {
		s.raw = dial()
	}
	each(func(_ int, s *session) error { return s.logIn(s.name) })
	for _, e := range readExchanges(t, server) {
		got := make([]string, len(sessions))
		each(func(i int, s *session) error {
			resp, err := s.ask(e.request)
			if err != nil {
				return fmt.Errorf("%s as %s: %w", e.request, permissionUsers[i], err)
			}
			got[i] = "[" + s.summary(reflect.ValueOf(resp).Elem()) + "]"
			return nil
		})
		e.check(t, got)
	}
}

// check reports unexpected answers in the format of the file.
func (e exchange) check(t *testing.T, got []string) {
	wrong := map[string][]string{}
	for i, user := range permissionUsers {
		if got[i] != cmp.Or(e.want[user], e.want["others"]) {
			wrong[got[i]] = append(wrong[got[i]], user)
		}
	}
	for _, answer := range slices.Sorted(maps.Keys(wrong)) {
		t.Errorf("%s\nunexpected: %s <- %s", e.request, answer, strings.Join(wrong[answer], " "))
	}
}
