package errtext

// PartlyRun ends the text of a refusal that does not hold for the whole call. Its outcome is unknown.
const PartlyRun = " (other commands of the call may have run)"
