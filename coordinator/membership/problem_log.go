package membership

import "time"

// problemRepeatEvery is how often a lasting problem is logged again.
const problemRepeatEvery = time.Minute

// problemLog records the last problem that was logged for each topic, to avoid repeating it too
// often.
type problemLog map[string]problem

type problem struct {
	text     string
	loggedAt time.Time
}

// report records the current problem of a topic, where an empty text means that there is none. It
// calls onProblem if the problem is new, has changed, or was last logged at least
// problemRepeatEvery ago. It calls onResolved when the problem has ended.
func (t *problemLog) report(topic, text string, now time.Time, onProblem func(text string), onResolved func()) {
	was, is := (*t)[topic], text != ""
	switch {
	case is && (was.text != text || now.Sub(was.loggedAt) >= problemRepeatEvery):
		if *t == nil {
			*t = problemLog{}
		}
		(*t)[topic] = problem{text, now}
		onProblem(text)
	case !is && was.text != "":
		delete(*t, topic)
		onResolved()
	}
}
