"""What PostgreSQL supports, where that differs from what the suites assume."""
from alembic.testing.requirements import SuiteRequirements as AlembicRequirements
from sqlalchemy.testing import exclusions
from sqlalchemy.testing.requirements import SuiteRequirements

SUPPORTED = """
    autocommit autocommit_isolation boolean_col_expressions check_constraint_reflection comment_reflection
    computed_columns computed_columns_default_persisted computed_columns_reflect_persisted computed_columns_stored
    cross_schema_fk_reflection ctes ctes_on_dml ctes_with_update_delete date_historic datetime_historic
    datetime_timezone default_schema_name_switch deferrable_fks delete_from fetch_first fetch_ties fk_deferrable
    fk_deferrable_is_reflected fk_initially fk_ondelete_is_reflected fk_onupdate_is_reflected
    foreign_key_constraint_name_reflection has_temp_table identity_columns identity_columns_alter
    identity_columns_standard implicit_default_schema index_ddl_if_exists index_reflects_included_columns
    indexes_with_expressions infinity_floats json_type reflect_tables_no_columns reflects_fk_options
    reflects_pk_names savepoints supports_distinct_on table_ddl_if_exists
    time_timezone timestamp_microseconds tuple_in unicode_ddl update_from views window_functions
"""


class Requirements(SuiteRequirements, AlembicRequirements):
    def get_isolation_levels(self, config):
        return {"default": "READ COMMITTED", "supported": ["READ COMMITTED", "SERIALIZABLE", "AUTOCOMMIT"]}


for feature in SUPPORTED.split():
    setattr(Requirements, feature, property(lambda self: exclusions.open()))
