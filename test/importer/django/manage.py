"""A small Django project. DATABASE holds the JSON of its DATABASES['default'] setting."""
import json
import os
import sys

import django
from django.conf import settings
from django.core.management import execute_from_command_line

settings.configure(
    SECRET_KEY='test',
    USE_TZ=True,
    TIME_ZONE='Asia/Tokyo',
    DEFAULT_AUTO_FIELD='django.db.models.BigAutoField',
    DATABASES={'default': json.loads(os.environ['DATABASE'])},
    INSTALLED_APPS=[
        'django.contrib.auth',
        'django.contrib.contenttypes',
        'django.contrib.sessions',
        'shop',
    ],
)
django.setup()

from shop import scenario  # The models can be imported only now.

if sys.argv[1] == 'fill':
    scenario.fill()
elif sys.argv[1] == 'use':
    print(json.dumps(scenario.use(), default=str))
else:
    execute_from_command_line(sys.argv)
