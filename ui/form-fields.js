// The fields of the job form: their groups, labels and hints.
