//go:build cluster

package ecosystem

var spark = program{
	name: "Spark", scenario: runSpark,
	done: "A structured streaming query with checkpoints transforms one topic into another, from the earliest offsets. " +
		"A leader of the output is killed.",
	settings: []setting{{"spark.master=local[2] spark.ui.enabled=false", "Runs in one process, without a web page."}},
}

func runSpark(r *run) {
	jars := r.jars("spark")
	r.row.version = r.version(jars, "spark-sql_2.13")
	r.t.Setenv("SPARK_LOCAL_IP", "127.0.0.1")
	runUpperCase(r, "spark", jars)
}
