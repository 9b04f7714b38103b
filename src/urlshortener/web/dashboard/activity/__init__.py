"""The pages on which admins review and undo what others have done."""
