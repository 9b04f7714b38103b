"""`urlshortener restore`: restore a backup to DATA_DIR."""

import argparse

from urlshortener.bootstrap import backup
from urlshortener.clock import utc_now
from urlshortener.settings import Settings


async def run(settings: Settings, arguments: argparse.Namespace) -> int:
    """Restore the backup, and print where the previous data is."""
    replaced = backup.restore(settings, arguments.file, utc_now(), replace=arguments.replace)
    print(f"{arguments.file} was restored to {settings.data_dir}. You can start the service now.")
    print("People, passwords and API keys were restored too. Repeat any changes made to them since the backup.")
    print("If you have disabled abusive links or blocked domains since then, do so again.")
    if replaced is not None:
        print(f"The previous data is in {replaced}. Delete this folder when you no longer need it.")
    return 0
