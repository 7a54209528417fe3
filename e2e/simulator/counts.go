package simulator

import (
	"slices"
	"strings"
)

const lackingReplicas = "missing replicas are noticed"

// recoveries maps each kind of automatic recovery to a substring of the line that a node logs for
// it.
var recoveries = map[string]string{
	"an election":                                 "starting election",
	"a Raft log is cut back to the leader's":      "clearing log suffix",
	"a coordinator catches up":                    "a coordinator has caught up",
	"a damaged coordinator joins as a new member": "this coordinator joins as a new member",
	"a database is rebuilt from its log":          "is rebuilt from its intact files",
	"the scrub repairs metadata":                  "a file of the metadata was damaged, and has been repaired",
	"a damaged copy of the metadata is replaced":  "is damaged: /d",
	"an old copy of the metadata is replaced":     "is not current (entry",
	"a rolled-back disk is noticed":               "was put back from an older copy",
	"a disk is taken out of use":                  "is out of use:",
	"a disk returns":                              "is in use again",
	"a segment is sealed after an error":          "; sealed at ",
	"the header of a segment is repaired":         ".seg was damaged, and has been repaired",
	"an index is rebuilt":                         "rebuilding it from the segments",
	"a corrupt blob is found":                     " is bad: ",
	"a damaged segment is emptied":                "its unreadable data is kept in",
	"a full disk has space again":                 "has free space again",
	lackingReplicas:                               "replicas lack blobs that they should have",
	"a silent volume is rebuilt":                  "sent no heartbeat for longer than out-after",
	"a lost volume is rebuilt":                    "a volume was declared lost",
	"a restored store finds its data":             "searched the volumes for the data of the restored store",
	"a leader with a wrong clock steps down":      "differ from the leader's: transferring leadership",
	"a backup stops at a full repository":         "the disk of the repository is full",
	"a lost blob is taken from a backup":          "repaired lost data from the backup repository",
	"a delivery is resumed":                       "changes are delivered again",
}

// remedies lists the recoveries that the simulated operator or service manager performs and counts.
var remedies = []string{
	"exit after a fatal error", "a node with new disks", "--disks.lost", "restore --from-coordinator", "restore --lost-volumes",
	"an interrupted switch", "rejoin", "repo adopt",
}

// The counters of the backups to a repository.
const (
	countRequested       = "backups: a requested backup"
	countScheduled       = "backups: a scheduled backup"
	countProgress        = "backups: a pass saves its progress"
	countExpired         = "backups: a backup expires"
	countVerified        = "backups: a new backup is verified"
	countFailedCall      = "backups: a call to the repository fails"
	countLostResponse    = "backups: a response of the repository is lost"
	countRepositoryCut   = "backups: the repository loses power at a write"
	countOvertaken       = "backups: a backup overtakes a frozen one"
	countStaleHead       = "backups: a writer creates a stale head"
	countRestoredProcess = "backups: a restore into one process"
	countRestoredCluster = "backups: a restore into a cluster"
	countRestoreCut      = "backups: a power cut interrupts a restore"
	countLoadCut         = "backups: a power cut interrupts a load"
	countRestoredKeys    = "backups: restored keys equal the model"
	countOutageRead      = "backups: a read fails in an outage"
	countHeldStays       = "backups: a held backup outlasts the retention"
	countPrunedFull      = "backups: a full repository is pruned"
	countSpaceNamed      = "backups: a full repository names the bytes that it needs"
	countRestoreRefused  = "backups: a restore without metadata is refused"
	countHealed          = "backups: a new backup heals an older one"
	countDamageIn        = "backups: damage in "   // followed by a folder
	countDamageWith      = "backups: damage with " // followed by a symptom
)

var backupCounts = []string{
	countRequested, countScheduled, countProgress, countExpired, countVerified, countFailedCall, countLostResponse, countRepositoryCut,
	countOvertaken, countStaleHead, countRestoredProcess, countRestoredCluster, countRestoreCut, countLoadCut, countRestoredKeys,
	countOutageRead, countHeldStays, countPrunedFull, countSpaceNamed, countRestoreRefused, countHealed,
}

func (s *sim) countRecoveries(line string) {
	for name, text := range recoveries {
		if strings.Contains(line, text) {
			s.count("recovery: " + name)
		}
	}
}

// expectedCounts returns the names of the counters that must be nonzero after a long campaign.
func expectedCounts(realTime bool) (names []string) {
	for _, f := range faults {
		if f.name != hungDisk || realTime {
			names = append(names, "fault: "+f.name)
		}
	}
	for _, d := range slices.Concat(disasters, []disaster{zoneLoss}) {
		names = append(names, "fault: "+d.name)
	}
	for _, name := range workMetrics {
		names = append(names, workInStorms+name)
	}
	names = append(names, workInStorms+workPunched, countCutWhileFreeing, countSlowDownload, countCrowdedOverwrite)
	if !realTime {
		names = append(names, countProgressAudit, countBulkUpload, countLateErasure, countSpooledUpload)
		names = append(names, procedureCounts...)
		for _, f := range sharedDiskFaults {
			names = append(names, "fault: "+f.name)
		}
	}
	for _, op := range slices.Concat(operations, churnOperations) {
		names = append(names, "operation: "+op.name)
	}
	names = append(names, "operation: "+retirement)
	for _, c := range chores {
		names = append(names, "operation: "+c.name)
	}
	for _, name := range append(keysOf(recoveries), remedies...) {
		names = append(names, "recovery: "+name)
	}
	for _, folder := range repositoryFolders {
		names = append(names, countDamageIn+folder)
	}
	for _, s := range symptoms {
		names = append(names, countDamageWith+string(s))
	}
	return append(slices.Concat(names, backupCounts, tableCounts), countConversion, countConverted, countLeftInPool)
}
