"""The sections of a configuration, in the order in which their objects are made."""

from rs3gw.config.sections.alerts import ALERT_RULES
from rs3gw.config.sections.backups import BACKUPS
from rs3gw.config.sections.bandwidth import BANDWIDTH
from rs3gw.config.sections.buckets import BUCKETS
from rs3gw.config.sections.drills import DRILLS
from rs3gw.config.sections.encryption_keys import ENCRYPTION_KEYS
from rs3gw.config.sections.grants import GRANTS
from rs3gw.config.sections.keys import ACCESS_KEYS
from rs3gw.config.sections.mirrors import MIRRORS
from rs3gw.config.sections.notifications import NOTIFICATION_TARGETS
from rs3gw.config.sections.openings import OPENINGS
from rs3gw.config.sections.policies import GROUPS, POLICIES
from rs3gw.config.sections.protection_section import PROTECTION
from rs3gw.config.sections.regions import REGIONS
from rs3gw.config.sections.rules import RULES
from rs3gw.config.sections.storage_classes import STORAGE_CLASSES
from rs3gw.config.sections.team_members import MEMBERS
from rs3gw.config.sections.users import USERS

SECTIONS = (
    POLICIES,
    GROUPS,
    USERS,
    MEMBERS,
    ACCESS_KEYS,
    ENCRYPTION_KEYS,
    NOTIFICATION_TARGETS,
    BUCKETS,
    REGIONS,
    OPENINGS,
    GRANTS,
    RULES,
    MIRRORS,
    BANDWIDTH,
    DRILLS,
    STORAGE_CLASSES,
    PROTECTION,
    BACKUPS,
    ALERT_RULES,
)
