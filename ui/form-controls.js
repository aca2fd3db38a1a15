// The controls with which the job form edits each kind of value.
