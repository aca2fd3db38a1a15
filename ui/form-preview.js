// The preview of a schedule in the job form.
