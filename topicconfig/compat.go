package topicconfig

// This file keeps the names of release 0.1 working.

// BatchLimit returns the size limit of a batch in bytes.
//
// Deprecated: use Produce.MaxBatch.
func BatchLimit(config map[string]string) int { return ParseProduce(config).MaxBatch }

// AppendTime reports whether records get the leader's time.
//
// Deprecated: use Produce.AppendTime.
func AppendTime(config map[string]string) bool { return ParseProduce(config).AppendTime }
