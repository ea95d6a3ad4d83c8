//go:build cluster

package ecosystem

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

var debezium = program{
	name: "Debezium", scenario: runDebezium,
	done: "Runs in a distributed Connect worker, and captures a table of Debian's PostgreSQL: a snapshot, then inserts, " +
		"updates, and deletes with their tombstones. The leader of the table's topic is killed. The connector uses " +
		"PostgreSQL's built-in `pgoutput` plugin, with `wal_level=logical`.",
	settings: []setting{quickStart, frequentOffsets},
}

func runDebezium(r *run) {
	const topic, snapshotRows = "shop.public.items", 100
	const converter = ".converter=org.apache.kafka.connect.json.JsonConverter"
	jars, db := r.jars("debezium"), startPostgres(r)
	r.row.version = r.version(jars, "debezium-connector-postgres") + ", PostgreSQL " + db.version
	db.send("CREATE TABLE items (id int PRIMARY KEY, name text)")
	var want []entry
	for id := -snapshotRows; id < 0; id++ {
		db.send("INSERT INTO items VALUES (%d, 'old')", id)
		want = append(want, entry{strconv.Itoa(id), "r old"})
	}
	db.wait()

	r.must(errors.Join(os.Mkdir(r.path("plugins"), 0o700), os.Symlink(jars, r.path("plugins/debezium"))))
	w := startWorker(r, "plugin.path="+r.path("plugins"), "key"+converter, "value"+converter,
		"key.converter.schemas.enable=false", "value.converter.schemas.enable=false")
	w.addConnector(r, "shop", map[string]string{
		"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput",
		"database.hostname": "127.0.0.1", "database.port": db.port, "database.user": "postgres",
		"database.password": db.password, "database.dbname": "postgres", "topic.prefix": "shop",
	})
	var captured atLeastOnce
	f := flow{
		write: func(i int) {
			id := i / 3
			key := strconv.Itoa(id)
			switch i % 3 {
			case 0:
				db.send("INSERT INTO items VALUES (%d, 'new-%d')", id, id)
				want = append(want, entry{key, "c new-" + key})
			case 1:
				db.send("UPDATE items SET name = 'changed-%d' WHERE id = %d", id, id)
				want = append(want, entry{key, "u changed-" + key})
			case 2:
				db.send("DELETE FROM items WHERE id = %d", id)
				want = append(want, entry{key, "d "}, entry{key, "tombstone"})
			}
		},
		check: func(int) error {
			got, err := r.vtop.read(topic)
			return cmp.Or(err, captured.compare(generate(len(got), func(i int) entry { return change(r, got[i]) }), want))
		},
	}
	r.eventually("snapshot", func() error { return f.check(0) })
	r.throughFailover(topic, 0, f)
	r.found("%s", captured)
}

// change reduces an event to the id of its row, the operation and the new name.
func change(r *run, rec *kgo.Record) entry {
	var key struct{ ID json.Number }
	r.must(json.Unmarshal(rec.Key, &key))
	if rec.Value == nil {
		return entry{key.ID.String(), "tombstone"}
	}
	var value struct {
		Op    string
		After struct{ Name string }
	}
	r.must(json.Unmarshal(rec.Value, &value))
	return entry{key.ID.String(), value.Op + " " + value.After.Name}
}
